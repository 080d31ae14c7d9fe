import { counted } from "../../common/text/plural.js";
import type { CoordinatorJson } from "../live/model.js";
import { nowMs, status, liveClockMs } from "../live/store.js";
import { CliCommand } from "../components/cli-command.js";
import { Log } from "../components/log.js";
import { Mark } from "../components/mark.js";
import { hasRole } from "../live/permissions.js";
import { coordinatorText } from "../text/coordinator-status.js";
import { timeSpan } from "../text/time.js";
import { Problems } from "../components/problems.js";

/** The coordinators with their roles and health, the agents, and this coordinator's log. */
export function CoordinatorsPage() {
  if (status.value === null) return null;
  const { coordinators, agents, coordinatorId, leaderId, problems, term, commitIndex } = status.value;
  return (
    <>
      <Problems problems={problems.filter(({ subject }) => subject === "coordinators")} />
      <p class="quiet">
        Raft term {term}, commit index {commitIndex}
      </p>
      <ul class="problems">
        {coordinators.map((coordinator) => (
          <CoordinatorRow
            key={coordinator.id}
            coordinator={coordinator}
            isThis={coordinator.id === coordinatorId}
            hasLeader={leaderId !== ""}
          />
        ))}
      </ul>
      <h2>{counted(agents.length, "agent")}</h2>
      <ul class="problems">
        {agents.map(({ id, host, state, nodes, selfDoubt, selfDoubtCause, since, drain }) => (
          <li key={id}>
            <Mark kind={state === "lost" ? "down" : selfDoubt > 0 ? "degraded" : "healthy"} />
            <div>
              <p>
                <b>{id}</b>{" "}
                {state === "lost"
                  ? `on ${host} has been disconnected`
                  : `with ${counted(nodes, "local node")} has been connected`}
                {since !== null && (
                  <span class="quiet"> for {timeSpan(nowMs.value - Date.parse(since))}</span>
                )}
              </p>
              {drain !== null && (
                <p>
                  {drain.isEmpty ? "Host drained" : "Host is draining"}
                  {drain.reason !== "" && `: ${drain.reason}`}
                  <span class="quiet">, by {drain.by}</span>
                </p>
              )}
              {selfDoubt > 0 && <p class="quiet">Overloaded, check timeouts extended: {selfDoubtCause}</p>}
            </div>
            <CliCommand text="duckctl agents list" />
          </li>
        ))}
      </ul>
      {hasRole("operator") && <Log id={coordinatorId} />}
    </>
  );
}

function CoordinatorRow({
  coordinator,
  isThis,
  hasLeader,
}: {
  readonly coordinator: CoordinatorJson;
  readonly isThis: boolean;
  readonly hasLeader: boolean;
}) {
  const { id, state, version, httpAddress, problem } = coordinator;
  const isHealthy = state === "answers";
  return (
    <li>
      <Mark kind={isHealthy ? "healthy" : state === "unknown" ? "unknown" : "down"} />
      <div>
        <p>
          {isThis || httpAddress === "" ? <b>{id}</b> : <a href={webUiUrl(httpAddress)}>{id}</a>}{" "}
          {coordinatorText(coordinator, hasLeader, liveClockMs.value)}
          <span class="quiet">{`, version ${version}${isThis ? ", serves this page" : ""}`}</span>
        </p>
        {problem !== "" && <p>{problem}</p>}
      </div>
      <CliCommand text="duckctl coordinators list" />
    </li>
  );
}

/** The URL of another coordinator's web UI, with the same scheme as this page. */
export function webUiUrl(httpAddress: string): string {
  return `${location.protocol}//${httpAddress}/`;
}
