/** The running agent's part of `duck-agent pre-stop`: moves the primary role away from a local Redis server. */
import { withAnySignal } from "../../../common/async/any-signal.js";
import { withDeadline } from "../../../common/async/deadline.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { SwitchoverResponse } from "../../../common/model/redis/switchover.js";
import { formatDuration } from "../../../common/text/duration.js";
import { untilWaitIsFutile } from "./futile-wait.js";
import { parsePreStopQuery } from "./query.js";
import { observeRedis, selectServer } from "./select-server.js";
import type { ObservedRedis } from "./select-server.js";
import type { StopContext } from "./stop-context.js";

export type StopAttempt = Omit<StopContext, "hasLeader" | "memberCount"> & { readonly timeoutMs: number };

const POLL_MS = 100;
/** A refusal may be temporary, but each attempt can pause writes for a second if the replica lags. */
const ATTEMPTS = 3;
const RETRY_MS = 1_000;
const UPGRADE_HINT = "Upgrade the coordinators, or switch over with: duckctl nodes promote CLUSTER ADDR";
const NOTHING_TO_DO: Partial<Record<ObservedRedis["state"], string>> = {
  replica: "is a replica",
  fenced: "is fenced",
  notRunning: "is not running",
};

/** Resolves to a message for the operator once the server can stop without losing a write. @throws ClusterduckError */
export async function prepareStop(query: URLSearchParams, context: StopContext): Promise<string> {
  const { selector, timeoutMs } = parsePreStopQuery(query);
  return withinStopTimeout({ ...context, timeoutMs }, async (attempt) => {
    const servers = await selectServer(context.nodes, selector, attempt);
    const reason = NOTHING_TO_DO[servers[0].state];
    // The leader changes nothing for a replica, but learns not to switch over to it.
    if (servers[0].state === "replica")
      for (const each of context.coordinators())
        if (each?.isSupported === true) each.request(servers[0].assigned.node, () => undefined);
    if (reason !== undefined) return `${servers[0].assigned.node.addr} ${reason}; no switchover is needed`;
    const ended = new AbortController();
    return withAnySignal([attempt.signal, ended.signal], (signal) => {
      const switching = switchOverFrom(servers, { ...attempt, signal });
      const futile = untilWaitIsFutile(servers[0].assigned, { ...attempt, signal }, query.has("timeout"));
      const givingUp = futile.then((message) => message ?? switching);
      return Promise.race([switching, givingUp]).finally(() => ended.abort());
    });
  });
}

/** Runs `work` with a copy of `attempt` whose signal also aborts at the timeout. */
export function withinStopTimeout<Attempt extends StopAttempt>(
  attempt: Attempt,
  work: (limited: Attempt) => Promise<string>,
): Promise<string> {
  return withDeadline(attempt.clock, attempt.timeoutMs, (expired) =>
    withAnySignal([expired, attempt.signal], (signal) => work({ ...attempt, signal })),
  );
}

async function switchOverFrom(
  servers: readonly [ObservedRedis, ...ObservedRedis[]],
  attempt: StopAttempt,
): Promise<string> {
  const { clock, signal } = attempt;
  for (let count = 0; ; count++) {
    // The leader knows the primary under only one of its addresses.
    const { assigned } = servers[count % servers.length] ?? servers[0];
    const { cluster, addr } = assigned.node;
    const response = await requestFromLeader(assigned.node, attempt);
    if (response.outcome === "done") {
      const { state, status } = await observeRedis(assigned, clock);
      // The server does not know its successor if it was fenced after its demotion.
      const primary = state === "fenced" ? response.primary : status?.source;
      if (state !== "primary")
        return primary
          ? `${primary} is now the primary of ${cluster}; ${addr} can be stopped`
          : `${addr} is not the primary of ${cluster}, and can be stopped`;
      // A new server reports the primary role until it is attached.
      if (servers.length === 1 && status?.connectedReplicas === 0 && response.primary !== addr)
        return `${addr} is not the primary of ${cluster} and has no replicas; no switchover is needed`;
    }
    const isLast = count + 1 >= Math.max(ATTEMPTS, servers.length);
    if (!isLast) await clock.sleep(RETRY_MS, signal);
    if (!isLast && !signal.aborted) continue;
    const { message, hint } =
      response.outcome === "refused"
        ? response
        : {
            message: `it reports the primary role, but is not the working primary of ${cluster}`,
            hint: "duckctl status",
          };
    throw new ClusterduckError("CONFLICT", `Cannot switch over from ${addr}: ${message}`, { hint });
  }
}

/** Repeats the request to all coordinators until one responds as the leader, so a hung former leader delays nothing. */
export async function requestFromLeader(
  node: NodeRef,
  { coordinators, clock, signal, timeoutMs }: StopAttempt,
): Promise<SwitchoverResponse> {
  const responses: SwitchoverResponse[] = [];
  const onResponse = (response: SwitchoverResponse): void => {
    if (response.outcome !== "unavailable") responses.push(response);
  };
  while (!signal.aborted) {
    if (coordinators().every((each) => each?.isSupported === false))
      throw new ClusterduckError(
        "VERSION_UNSUPPORTED",
        `Cannot switch over from ${node.addr}: the coordinators are too old for pre-stop`,
        { hint: UPGRADE_HINT },
      );
    for (const each of coordinators()) if (each?.isSupported === true) each.request(node, onResponse);
    await clock.sleep(POLL_MS, signal);
    if (responses[0] !== undefined) return responses[0];
  }
  const [cause, hint] = coordinators().every((each) => each === null)
    ? ["the agent is not connected to any coordinator", "duck-agent status"]
    : coordinators().some((each) => each?.isSupported === false)
      ? ["the leader may be too old for pre-stop", UPGRADE_HINT]
      : ["the coordinators have no leader, or the switchover is still in progress", "duckctl status"];
  throw new ClusterduckError(
    "TIMED_OUT",
    `No switchover from ${node.addr} was confirmed within ${formatDuration(timeoutMs)}: ${cause}`,
    { hint },
  );
}
