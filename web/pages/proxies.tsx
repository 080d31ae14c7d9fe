import { useEffect, useState } from "preact/hooks";
import { APPLY_METHOD_TEXT } from "../../common/text/apply-method.js";
import { counted } from "../../common/text/plural.js";

import { apiGet } from "../live/api.js";
import type { BalancerJson, RunJson } from "../live/model.js";
import { newestOnly } from "../live/newest.js";
import { appliedIndex, nowMs, status } from "../live/store.js";
import { CliCommand } from "../components/cli-command.js";
import { Mark } from "../components/mark.js";
import type { DisplayState } from "../timeline/lane.js";
import { clockTime, timeSpan } from "../text/time.js";

const RUNS_SHOWN = 30;

/** The sync state of each proxy, and recent trigger runs. */
export function ProxiesPage() {
  const [runs, setRuns] = useState<readonly RunJson[]>([]);
  const [newest] = useState(newestOnly);
  // Every start and end of a run is a log entry, so refetch when the log index changes.
  useEffect(() => {
    newest(apiGet<readonly RunJson[]>(`runs?limit=${RUNS_SHOWN}`), setRuns).catch(() => undefined);
  }, [appliedIndex.value]);
  return (
    <>
      {(status.value?.balancers ?? []).map((balancer) => (
        <BalancerSection key={balancer.name} balancer={balancer} />
      ))}
      {runs.length > 0 && <h2>Trigger runs</h2>}
      <ul class="problems">
        {runs.map((run) => (
          <li key={run.id}>
            <Mark
              kind={run.outcome === "failed" ? "down" : run.outcome === "succeeded" ? "healthy" : "degraded"}
            />
            <div>
              <p>
                <b>
                  {run.cluster}/{run.trigger}
                </b>{" "}
                {run.host !== "" && `on ${run.host} `}
                {outcomeText(run)}
                {run.createdAt !== null && (
                  <span class="quiet"> at {clockTime(run.createdAt, nowMs.value)}</span>
                )}
              </p>
              {run.outcome === "failed" && run.outputTail !== "" && <pre>{run.outputTail}</pre>}
            </div>
            <CliCommand text={`duckctl triggers runs ${run.cluster} ${run.trigger}`} />
          </li>
        ))}
      </ul>
    </>
  );
}

function outcomeText({ outcome, exitCode, error, attempts }: RunJson): string {
  const attempt = attempts > 1 ? `, attempt ${attempts}` : "";
  if (outcome === "failed") return `failed: ${error === "" ? `exit code ${exitCode}` : error}${attempt}`;
  return `${outcome}${attempt}`;
}

const MARKS: Readonly<Record<string, DisplayState>> = {
  converged: "healthy",
  pending: "unknown",
  behind: "degraded",
};

const STATES: Readonly<Record<string, string>> = {
  pending: "is applying a change",
  behind: "is out of sync",
  failed: "failed to apply its configuration",
  drifted: "has drifted from the applied configuration",
  unreachable: "is unreachable",
};

function BalancerSection({
  balancer: { name, type, clusters, proxies, warnings },
}: {
  readonly balancer: BalancerJson;
}) {
  return (
    <section>
      <h2>
        {name} <span class="quiet">{`${type} for ${clusters.join(", ")}`}</span>
      </h2>
      <ul class="problems">
        {proxies.map(({ target, state, error, ageMs, behindSince, method, durationMs, health }) => (
          <li key={target}>
            <Mark kind={MARKS[state] ?? "down"} />
            <div>
              <p>
                <b>{target}</b>{" "}
                {state === "converged"
                  ? `is in sync${APPLY_METHOD_TEXT[method] === undefined ? "" : `, applied ${APPLY_METHOD_TEXT[method]} in ${timeSpan(durationMs)}`}`
                  : (STATES[state] ?? state)}
                <span class="quiet">
                  {behindSince === null
                    ? `, ${timeSpan(ageMs)} ago`
                    : `, for ${timeSpan(nowMs.value - Date.parse(behindSince))}`}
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
            <CliCommand text={`duckctl balancers get ${name}`} />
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
