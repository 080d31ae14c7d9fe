/** What to do about an operator's request. The operator may choose a replica that automatic failover would not. */
import { formatCause } from "../../../../common/display/cause-text.js";
import { counted } from "../../../../common/text/plural.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { compareData } from "../../safety/datasets.js";
import { candidateOf, wasPromotedByUs } from "./candidates.js";
import type { PrimaryCandidate } from "./candidates.js";
import { doubtAbout } from "../datasets/confirmed-writes.js";
import { planExternalRequest } from "./external-primary.js";
import { planPromotion, planSwitchover } from "./plan-promotion.js";
import { agentExpectedUntilMs, isAgentLate, isServing, mayBeSlow } from "./primary-health.js";
import { rankCandidates } from "./succession.js";
import { isForeignPrimary, isLive, serverAt, wait } from "../view.js";
import type {
  FailoverAction,
  ClusterView,
  LiveServer,
  OperatorRequest,
  Promote,
  ServerView,
  SwitchOverFrom,
} from "../view.js";

/** Returns the next action for a request. `wait` means that the request needs no action. */
export function planRequest(view: ClusterView, request: OperatorRequest): FailoverAction {
  const action = planExternalRequest(view, request) ?? nextStep(view, request);
  const [problem] = action.kind === "wait" ? action.problems : [];
  return problem === undefined ? action : { kind: "refuse", problem };
}

function nextStep(view: ClusterView, request: OperatorRequest): FailoverAction {
  const server = serverAt(view, request.addr);
  if (server === undefined)
    return refuse(`${request.addr} is not a node of ${view.name}`, `duckctl nodes list ${view.name}`);
  const isCommitted = view.mode === "auto" && view.primary !== undefined;
  if (request.kind === "switchOverFrom" && isCommitted && server !== view.primary) return wait("settled");
  if (mayBeSlow(view, server)) return { kind: "probeAgain" };
  if (!isLive(server))
    return refuse(`${server.addr} does not respond: ${server.failure?.message}`, unreachableHint(view));
  switch (request.kind) {
    case "promote":
      return planPromote(view, server, request);
    case "switchOverFrom":
      return planSwitchOverFrom(view, server, request);
    case "resync":
      return planResync(view, server);
  }
}

function planPromote(view: ClusterView, target: LiveServer, request: Promote): FailoverAction {
  const { isForced, requestedMs = view.nowMs } = request;
  const { addr, status } = target;
  const choice = { addr, by: null, reason: reasonFor(view) };
  if (status.role === "other") return refuse(`${addr} is not a standalone Redis server`, "Promote a replica");
  if (status.isLoading) return refuse(`${addr} is loading its data`, "Wait until it has finished loading");
  if (isForeignPrimary(target))
    return refuse(`${addr} has never replicated from the primary of ${view.name}`, "Promote a replica");
  const primaries = workingPrimaries(view);
  const from = primaries.find((server) => server !== target);
  // A server that has no role yet gets one only after a primary is recorded.
  const needsRecord = view.mode === "auto" || view.servers.some((server) => server.status?.role === "fenced");
  const isRecorded =
    (view.primary ?? (needsRecord ? null : target)) === target && view.inProgress === undefined;
  if (from === undefined && primaries.length === 1 && isRecorded) return wait("settled");
  if (from !== undefined && primaries.length === 1) {
    return status.isLinkUp
      ? planSwitchover(view, from.addr, choice)
      : refuse(
          `${addr} is not in sync with its primary`,
          "Wait until it is in sync, or promote another replica",
        );
  }
  if (from !== undefined && !isForced && !wasPromotedByUs(view, target)) {
    return refuse(
      `${primaries.map((server) => server.addr).join(" and ")} are each a primary, and each may hold writes that another lacks`,
      `To keep the data of ${addr}, repeat the command with --force. The other datasets are backed up first, and then replaced`,
    );
  }
  const others = view.servers.filter((server) => server !== target && !isForeignPrimary(server));
  // The health checks lag behind the leader's probes, so they count only for a server that it has never reached.
  const isDown = ({ node, lastRunId }: ServerView): boolean => node.state === "down" && lastRunId === "";
  if (others.some((server) => mayBeSlow(view, server) && !isDown(server))) return { kind: "probeAgain" };
  const own = candidateOf(view, target);
  const [ahead] = rankCandidates(
    view,
    (each) => others.includes(each.server) && !each.isDamaged && compareData(each, own) > 0,
  );
  // If the other server is unproven too, the gate explains both.
  const isBetter =
    ahead !== undefined && (doubtAbout(view, ahead.addr) === null || doubtAbout(view, addr) === null);
  if (isBetter && !isForced && !wasPromotedByUs(view, target))
    return refuse(
      describeLead(ahead, own),
      `Promote ${ahead.addr}, or accept the loss of its newer writes and repeat the command with --force`,
    );
  // The operator has asked for a switchover, and cannot have accepted a loss yet.
  const servedMs = Math.min(view.primary?.writableMs ?? -Infinity, view.primary?.probedMs ?? -Infinity);
  const hasJustFailed = view.mode === "auto" && requestedMs - servedMs < TIMING.secondMs;
  if (hasJustFailed && own.shortfall !== null && !isForced && view.inProgress === undefined)
    return refuse(
      `the primary has just failed, and ${addr} ${own.shortfall.text}`,
      "To accept that loss, repeat the command",
    );
  return planPromotion(view, choice, isForced);
}

function describeLead(more: PrimaryCandidate, less: PrimaryCandidate): string {
  const [ahead, behind] = [more.server, less.server];
  const bytes =
    more.position === null || less.position === null
      ? 0
      : more.position - less.position || more.offset - less.offset;
  const keys = `${counted(ahead.status.keys, "key")}, and ${behind.addr} has ${behind.status.keys}`;
  return bytes > 0
    ? `${ahead.addr} has ${counted(bytes, "byte")} of writes that ${behind.addr} lacks`
    : `${ahead.addr} ${ahead.status.keys > behind.status.keys ? "" : "was in sync with the primary for longer. It "}has ${keys}`;
}

function planSwitchOverFrom(
  view: ClusterView,
  from: LiveServer,
  { requestedMs, alsoStopping = [] }: SwitchOverFrom,
): FailoverAction {
  if (!workingPrimaries(view).includes(from)) {
    return view.mode === "auto" && from === view.primary
      ? refuse(`${from.addr} is the primary, but accepts no writes at the moment`, "duckctl status")
      : wait("settled");
  }
  const isSuitable = ({ server, isUnwanted }: PrimaryCandidate): boolean =>
    server.status.isLinkUp &&
    server.status.replicationId === from.status.replicationId &&
    !isUnwanted &&
    server.agent?.isStopping !== true;
  // A switchover waits for the replica to catch up, so small differences in offset do not matter.
  const suitable = rankCandidates(view, isSuitable).map(({ server }) => server);
  // A server that has just run `pre-stop` is about to exit, so it is the last choice.
  const isStopping = ({ addr, attempts }: LiveServer): number =>
    Number(
      alsoStopping.includes(addr) || view.nowMs - (attempts.stopAnnouncedMs ?? -Infinity) < TIMING.refreshMs,
    );
  // A rolling update has already replaced the youngest replica, so the role need not move again.
  const ageMs = ({ addr, status }: LiveServer): number => {
    const known = view.evidence?.replicas[addr];
    const isInSync = known?.exclusion === null && known.behindSinceMs === null;
    return from.agent?.isStopping === true && isInSync ? status.uptimeMs : Number.MAX_SAFE_INTEGER;
  };
  // Only the agent's first report tells a coordinator that has just started whether the replica is stopping too.
  const isUnreported = (server: LiveServer): boolean => view.nowMs < agentExpectedUntilMs(server);
  const [to] = suitable.toSorted(
    (left, right) =>
      Number(candidateOf(view, left).isDamaged) - Number(candidateOf(view, right).isDamaged) ||
      isStopping(left) - isStopping(right) ||
      Number(isAgentLate(view, left)) - Number(isAgentLate(view, right)) ||
      left.status.priority - right.status.priority ||
      ageMs(left) - ageMs(right),
  );
  if (to === undefined)
    return refuse(
      `${from.addr} has no replica that is in sync, is in service and can be promoted`,
      `duckctl failovers check ${view.name}`,
    );
  if (isUnreported(to) && view.nowMs - requestedMs < TIMING.absentMs) return { kind: "probeAgain" };
  return planSwitchover(view, from.addr, {
    addr: to.addr,
    by: null,
    reason: `${from.addr} is being taken out of service`,
  });
}

function planResync(view: ClusterView, { addr, status }: LiveServer): FailoverAction {
  const { primary } = view;
  if (primary === undefined || !isServing(view, primary))
    return refuse(
      `${view.name} has no working primary to replicate from`,
      `Choose one first: duckctl nodes promote ${view.name} ADDR`,
    );
  if (primary.addr === addr)
    return refuse(
      `${addr} is the primary of ${view.name}`,
      "Specify the node whose data you want to discard",
    );
  const isAttached = status.source === primary.addr;
  return isAttached ? wait("settled") : { kind: "attach", addrs: [addr], isConfirmed: true };
}

/** The servers that work as primaries, except a committed primary that has restarted and may have lost data. */
function workingPrimaries(view: ClusterView): readonly LiveServer[] {
  return view.servers
    .filter(isLive)
    .filter((server) => server.status.role === "primary" && !server.status.isLoading && !server.isForeign)
    .filter((server) => server !== view.primary || isServing(view, server));
}

function reasonFor({ primary, servers }: ClusterView): string {
  const node = (primary ?? servers.find((server) => server.node.role === "primary"))?.node;
  const isFailing = node?.state === "down" || node?.state === "degraded";
  return isFailing ? `${node.addr} is ${node.state}: ${formatCause(node.cause)}` : "requested by an operator";
}

function unreachableHint({ name, servers }: ClusterView): string {
  return servers.length > 1 && !servers.some(isLive)
    ? "No node responds to this coordinator. If they are running, use another leader: duckctl coordinators transfer-leader"
    : `duckctl nodes list ${name}`;
}

function refuse(message: string, hint: string): FailoverAction {
  return { kind: "refuse", problem: { message, hint } };
}
