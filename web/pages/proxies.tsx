import { useEffect, useState } from "preact/hooks";
import { APPLY_METHOD_TEXT } from "../../common/text/apply-method.js";
import { counted } from "../../common/text/plural.js";

import { ask } from "../live/ask.js";
import type { Balancer, Run } from "../live/model.js";
import { newestOnly } from "../live/newest.js";
import { index, nowMs, status } from "../live/store.js";
import { Command } from "../parts/command.js";
import { Mark } from "../parts/mark.js";
import type { Kind } from "../wake/lane.js";
import { clockTime, duration } from "../words/time.js";

const RUNS = 30;

/** What the proxies run, and what the triggers did. */
export function ProxiesPage() {
  const [runs, setRuns] = useState<readonly Run[]>([]);
  const [newest] = useState(newestOnly);
  // Runs begin and end with entries of the log.
  useEffect(() => {
    newest(ask<readonly Run[]>(`runs?limit=${RUNS}`), setRuns).catch(() => undefined);
  }, [index.value]);
  return (
    <>
      {(status.value?.balancers ?? []).map((balancer) => (
        <BalancerPart key={balancer.name} balancer={balancer} />
      ))}
      {runs.length > 0 && <h2>Trigger runs</h2>}
      <ul class="problems">
        {runs.map((run) => (
          <li key={run.id}>
            <Mark
              kind={run.outcome === "failed" ? "down" : run.outcome === "succeeded" ? "calm" : "degraded"}
            />
            <div>
              <p>
                <b>
                  {run.cluster}/{run.trigger}
                </b>{" "}
                {run.host !== "" && `on ${run.host} `}
                {endOf(run)}
                {run.createdAt !== null && (
                  <span class="quiet"> at {clockTime(run.createdAt, nowMs.value)}</span>
                )}
              </p>
              {run.outcome === "failed" && run.outputTail !== "" && <pre>{run.outputTail}</pre>}
            </div>
            <Command text={`duckctl triggers runs ${run.cluster} ${run.trigger}`} />
          </li>
        ))}
      </ul>
    </>
  );
}

function endOf({ outcome, exitCode, error, attempts }: Run): string {
  const again = attempts > 1 ? `, attempt ${attempts}` : "";
  if (outcome === "failed") return `failed: ${error === "" ? `exit code ${exitCode}` : error}${again}`;
  return `${outcome}${again}`;
}

const KINDS: Readonly<Record<string, Kind>> = { converged: "calm", pending: "unknown", behind: "degraded" };

const STATES: Readonly<Record<string, string>> = {
  pending: "is applying a change",
  behind: "is out of sync",
  failed: "failed to apply its configuration",
  drifted: "has drifted from the applied configuration",
  unreachable: "is unreachable",
};

function BalancerPart({
  balancer: { name, type, clusters, proxies, warnings },
}: {
  readonly balancer: Balancer;
}) {
  return (
    <section>
      <h2>
        {name} <span class="quiet">{`${type} for ${clusters.join(", ")}`}</span>
      </h2>
      <ul class="problems">
        {proxies.map(({ target, state, error, ageMs, behindSince, method, durationMs, health }) => (
          <li key={target}>
            <Mark kind={KINDS[state] ?? "down"} />
            <div>
              <p>
                <b>{target}</b>{" "}
                {state === "converged"
                  ? `is in sync${APPLY_METHOD_TEXT[method] === undefined ? "" : `, applied ${APPLY_METHOD_TEXT[method]} in ${duration(durationMs)}`}`
                  : (STATES[state] ?? state)}
                <span class="quiet">
                  {behindSince === null
                    ? `, ${duration(ageMs)} ago`
                    : `, for ${duration(nowMs.value - Date.parse(behindSince))}`}
                </span>
              </p>
              {error !== "" && <p>{error}</p>}
              {health !== null && health.traffic !== null && (
                <p class="quiet">
                  {health.connections !== null && `${counted(health.connections, "connection")}, `}
                  {`${counted(health.traffic.requests, "request")}, ${health.traffic.errors} failed`}
                </p>
              )}
            </div>
            <Command text={`duckctl balancers get ${name}`} />
          </li>
        ))}
      </ul>
      {proxies.length === 0 && <p class="quiet">No proxy uses this load balancer configuration.</p>}
      {warnings.map((warning) => (
        <p key={warning} class="quiet">
          {warning}
        </p>
      ))}
    </section>
  );
}
