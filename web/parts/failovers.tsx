import { useEffect, useState } from "preact/hooks";

import { ask } from "../live/ask.js";
import type { Failover } from "../live/model.js";
import { newestOnly } from "../live/newest.js";
import { consequenceIndex, nowMs } from "../live/store.js";
import { clockTime, duration, offset } from "../words/time.js";

const SHOWN = 5;

/** The newest changes of a cluster's primary, with their steps and what they cost; nothing where there were none. */
export function Failovers({ cluster }: { readonly cluster: string }) {
  const [failovers, setFailovers] = useState<readonly Failover[]>([]);
  const [newest] = useState(newestOnly);
  const load = (): void =>
    void newest(ask<readonly Failover[]>(`failovers?cluster=${encodeURIComponent(cluster)}`), (all) =>
      setFailovers(all.slice(0, SHOWN)),
    ).catch(() => undefined);
  useEffect(load, [cluster, consequenceIndex.value]);
  if (failovers.length === 0) return null;
  return (
    <section>
      <h2>Changes of the primary</h2>
      {failovers.map((failover) => (
        // The steps are told a moment after the change.
        <details key={failover.id} onToggle={load}>
          <summary>
            {failover.began !== null && clockTime(failover.began, nowMs.value)} <code>{failover.to}</code>
            {failover.from !== "" && " in place of "}
            {failover.from !== "" && <code>{failover.from}</code>}: {failover.outcome}
            {costWords(failover)}
          </summary>
          {failover.note !== "" && <p>{failover.note}</p>}
          <ul class="plain quiet">
            {failover.steps.map(({ at, text }) => (
              <li key={text}>
                {at !== null &&
                  failover.began !== null &&
                  offset(Date.parse(at) - Date.parse(failover.began))}{" "}
                {text}
              </li>
            ))}
          </ul>
        </details>
      ))}
    </section>
  );
}

function costWords({ pauseMs, lostBytes }: Failover): string {
  const pause = pauseMs === null ? "" : `, ${duration(pauseMs)} without writes`;
  return lostBytes === null || lostBytes === 0 ? pause : `${pause}, ${lostBytes} bytes lost`;
}
