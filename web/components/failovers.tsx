import { useEffect, useState } from "preact/hooks";

import { formatBackup } from "../../common/display/failover-text.js";
import { apiGet } from "../live/api.js";
import type { FailoverJson } from "../live/model.js";
import { newestOnly } from "../live/newest.js";
import { effectsIndex } from "../live/store.js";
import { pathTo } from "../route.js";
import { timeOffset } from "../text/time.js";
import { CliCommand } from "./cli-command.js";
import { Mark } from "./mark.js";

const FAILOVERS_SHOWN = 5;

/** The failovers of the last day, for the front page. */
export function RecentFailovers({ failovers }: { readonly failovers: readonly FailoverJson[] }) {
  if (failovers.length === 0) return null;
  return (
    <section>
      <h2>Recent failovers</h2>
      <ul class="problems">
        {failovers.slice(0, FAILOVERS_SHOWN).map(({ id, cluster, summary, text, lostBytes }) => (
          <li key={id}>
            <Mark kind={(lostBytes ?? 0) > 0 ? "degraded" : "healthy"} />
            <p>
              <a href={pathTo({ cluster })}>
                <b>{cluster}</b>
              </a>
              {summary.slice(cluster.length)}
              <span class="quiet">{text.slice(summary.length)}</span>
            </p>
            <CliCommand text={`duckctl failovers show ${id}`} />
          </li>
        ))}
      </ul>
      {failovers.length > FAILOVERS_SHOWN && <CliCommand text="duckctl failovers list" />}
    </section>
  );
}

/** The newest changes of a cluster's primary, with their backups and steps. */
export function Failovers({ cluster }: { readonly cluster: string }) {
  const [failovers, setFailovers] = useState<readonly FailoverJson[]>([]);
  const [newest] = useState(newestOnly);
  const load = (): void =>
    void newest(apiGet<readonly FailoverJson[]>(`failovers?cluster=${encodeURIComponent(cluster)}`), (all) =>
      setFailovers(all.slice(0, FAILOVERS_SHOWN)),
    ).catch(() => undefined);
  useEffect(load, [cluster, effectsIndex.value]);
  if (failovers.length === 0) return null;
  return (
    <section class="failovers">
      <h2>Failover history</h2>
      {failovers.map(({ id, summary, text, began, backups, steps }) => (
        // Refetch on toggle: steps are recorded shortly after the failover, without an event.
        <details key={id} onToggle={load}>
          <summary>
            {summary}
            <span class="quiet">{text.slice(summary.length)}</span>
          </summary>
          <ul class="plain quiet">
            {steps.map((step) => (
              <li key={step.text}>
                {step.at !== null && began !== null && timeOffset(Date.parse(step.at) - Date.parse(began))}{" "}
                {step.text}
              </li>
            ))}
            {backups.slice(0, -1).map((backup) => (
              <li key={backup.path}>Earlier backup: {formatBackup(backup)}</li>
            ))}
          </ul>
        </details>
      ))}
    </section>
  );
}
