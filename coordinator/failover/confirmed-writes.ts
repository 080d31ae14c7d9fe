/** Turns the view into the facts for the proof about confirmed writes, and the result into text for operators. Pure. */
import { TIMING } from "../../common/model/failover-timing.js";
import { andList } from "../../common/text/name-list.js";
import { counted } from "../../common/text/plural.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import { possibleHolders, proveConfirmed, witnessesNeeded, remembers } from "../../redis/safety/confirmed.js";
import type { ConfirmationFacts, Proof, Unproven } from "../../redis/safety/confirmed.js";
import { positionIn } from "../../redis/safety/history.js";
import { datasetId } from "../../redis/status.js";
import type { ServerStatus } from "../../redis/status.js";
import type { ConfirmedWrites } from "../state/failover/model.js";
import { hasProcessExited, hasRestarted, isServing } from "./primary-health.js";
import { nodeHolders } from "./roster-tracker.js";
import { isLive, serverAt } from "./view.js";
import type { ClusterView, FailoverProblem } from "./view.js";

/** A server that starts without files writes an AOF that holds only a header. */
const NEW_AOF_BYTES_MAX = 256;

/** Undefined without `wait_replicas`. */
export function confirmationFacts(view: ClusterView): ConfirmationFacts | undefined {
  const { policy, evidence, servers, primary, inProgress } = view;
  if (policy.waitReplicas === undefined) return undefined;
  const live = servers.filter(isLive);
  return {
    waitReplicas: policy.waitReplicas,
    roster: evidence?.roster,
    lineage: evidence,
    nodes: nodeHolders(view),
    wholePrimary: isPrimaryWhole(view) ? primary?.addr : undefined,
    rivals: servers
      .filter(
        (server) => server !== primary && (server.mayHaveBeenPromoted || server.addr === inProgress?.to),
      )
      .map(({ addr }) => addr),
    equalPairs: live.flatMap(({ addr, status, attempts: { comparison } }) =>
      live
        .filter((other) => comparison?.isEqual === true && comparison.id === pairId(status, other.status))
        .map((other) => [addr, other.addr] as const),
    ),
  };
}

/** Names two datasets, as long as both servers are fenced and unchanged. */
export function pairId(server: ServerStatus, target: ServerStatus): string {
  return [server, target].map((status) => `${status.role} ${datasetId(status)}`).join();
}

/** An AOF does not show how recent it is, so its size has to reveal a disk that was replaced. */
function isPrimaryWhole(view: ClusterView): boolean {
  const { primary, evidence, mayBeRestored } = view;
  if (!isLive(primary) || mayBeRestored) return false;
  const { addr, status } = primary;
  if (!hasRestarted(view, status)) return true;
  const durable = evidence?.roster?.durable;
  const isReloaded = status.linkDownMs === null && (status.keys > 0 || status.aofBytes > NEW_AOF_BYTES_MAX);
  return durable?.addr === addr && isReloaded && status.aofBytes >= durable.aofBytesMin;
}

/** Why `target` may lack confirmed writes. Null if it has them all, or without `wait_replicas`. */
export function doubtAbout(view: ClusterView, target: string): Unproven | null {
  const facts = confirmationFacts(view);
  const verdict = facts && proveConfirmed(facts, target);
  return verdict?.kind === "unproven" ? verdict : null;
}

/** What the record of a promotion says. Undefined without `wait_replicas`, and for a first primary. */
export function describeProof(
  view: ClusterView,
  target: string,
  verdict: Proof | Unproven | "switchover" | undefined,
): ConfirmedWrites | undefined {
  const facts = confirmationFacts(view);
  const old = view.record?.to;
  if (facts === undefined || (old === undefined && verdict !== "switchover")) return undefined;
  const record = (proof: ConfirmedWrites["proof"], detail: string): ConfirmedWrites => ({
    waitReplicas: facts.waitReplicas,
    proof,
    detail,
  });
  if (verdict === "switchover") return record("complete", `${target} caught up before its promotion`);
  if (verdict === undefined) return record("none", `${target} became the primary without the coordinators`);
  if (verdict.kind === "unproven")
    return record("none", `The promotion was forced, although ${describeDoubt(view, target, verdict)}`);
  if (verdict.by === "primary")
    return record("complete", `${target} has all that ${target === old ? "it" : old} had accepted`);
  if (verdict.by === "quorum") return record("complete", describeQuorum(target, verdict));
  const restarted = facts.nodes.filter((holder) => !remembers(facts, holder)).map(({ addr }) => addr);
  return record(
    "surviving",
    `${target} has all that any server still had, but ${andList(restarted, Infinity) || "earlier servers"} may have lost confirmed writes`,
  );
}

function describeQuorum(target: string, { witnesses }: Proof): string {
  return witnesses.join() === target
    ? `Every confirmed write had to reach ${target}`
    : `Every confirmed write reached ${witnesses.join(" or ")}, and ${target} has all that they received`;
}

/** The problem while no server is proven to have the confirmed writes. `target` is the one that would be promoted. */
export function unprovenTarget(view: ClusterView, target: string, doubt: Unproven): FailoverProblem {
  const { name, primary, policy } = view;
  const { missing } = doubt;
  const waiting =
    missing.length === 0
      ? `an operator, because ${describeDoubt(view, target, doubt)}, and restarts have erased the offsets that would tell`
      : `${andList(
          missing.map((addr) => describeHolder(view, addr)),
          Infinity,
        )}, which may hold confirmed writes that ${target} lacks`;
  const mayWrite = primary?.status === null && !hasProcessExited(view, primary);
  const force = `${mayWrite ? `stop Redis on ${primary.addr} or power off its host, and only then run` : "run"}: duckctl nodes promote ${name} ${target} --force`;
  return {
    message: `Failover waits for ${waiting} (wait_replicas: ${policy.waitReplicas}). Forcing ${target} may lose ${describeRisk(view, target)}`,
    hint:
      missing.length === 0
        ? `Choose a server. The other datasets are backed up first. To accept that loss, ${force}`
        : `Bring back ${andList(missing, Infinity)}. To accept that loss instead, ${force}`,
  };
}

function describeDoubt(view: ClusterView, target: string, { missing, uncovered }: Unproven): string {
  const holders = [...missing, ...uncovered].map((addr) => describeHolder(view, addr));
  return `${andList(holders, Infinity)} may hold confirmed writes that ${target} lacks`;
}

function describeHolder(view: ClusterView, addr: string): string {
  const status = serverAt(view, addr)?.status;
  if (status === undefined) return `${addr} (not a node)`;
  return status === null
    ? addr
    : `${addr} (${status.isLoading ? "loading its data" : counted(status.keys, "key")})`;
}

function describeRisk(view: ClusterView, target: string): string {
  const { evidence, wallMs, primary } = view;
  const status = serverAt(view, target)?.status;
  const keys = `It has ${counted(status?.keys ?? 0, "key")}`;
  if (status == null || evidence === undefined) return `any of them. ${keys}`;
  const counts = `${keys}, and the primary had ${evidence.lastSeen === undefined ? "about " : ""}${evidence.keys}`;
  if (target === primary?.addr && status.hasAof && status.keys > 0)
    return `its last 2 s of writes, unless it was shut down cleanly. ${counts}`;
  const known = evidence.replicas[target];
  const inSyncMs = known?.behindSinceMs ?? evidence.lastSeen?.atMs;
  const isKnown =
    known?.runId === status.runId && known.exclusion !== "syncing" && positionIn(evidence, status) !== null;
  // A replica counts as in sync while it lags by less than a second or two.
  return isKnown && inSyncMs !== undefined
    ? `the writes since ${formatUtcTime(inSyncMs - 2 * TIMING.secondMs, wallMs)}. ${counts}`
    : `any of them. ${counts}`;
}

/** One warning for the primary's replicas that are not nodes. */
export function strangerProblems(view: ClusterView | null): readonly FailoverProblem[] {
  const [first] = view?.strangers ?? [];
  if (view === null || first === undefined) return [];
  return [
    {
      severity: "warning",
      message: `The primary has replicas that are not nodes: ${view.strangers.join(", ")}. They can confirm writes, but a failover cannot examine them, so each counts as a lost server (wait_replicas)`,
      hint: `Add each with duckctl nodes add ${view.name} ADDR, or stop its replication`,
    },
  ];
}

/** What the cluster can survive at present. */
export type Tolerance = {
  readonly waitReplicas: number;
  readonly nodeCount: number;
  /** Replicas that are connected to the primary, and can confirm a write now. */
  readonly confirming: number;
  /** How many servers can be lost, the primary among them, with an automatic failover. */
  readonly losses: number;
  /** Servers that a failover could not rely on now. */
  readonly unreliable: readonly string[];
  readonly isPrimaryDurable: boolean;
};

/** Undefined without `wait_replicas`, or without a working primary. */
export function toleranceOf(view: ClusterView): Tolerance | undefined {
  const { primary } = view;
  const facts = confirmationFacts(view);
  if (facts === undefined || primary === undefined || !isServing(view, primary)) return undefined;
  const replicas = possibleHolders(facts).filter(({ addr }) => addr !== primary.addr);
  const reliable = replicas.filter((holder) => remembers(facts, holder));
  return {
    waitReplicas: facts.waitReplicas,
    nodeCount: facts.nodes.length,
    confirming: primary.status.onlineReplicas.filter(({ isActive }) => isActive).length,
    losses: Math.max(0, reliable.length - witnessesNeeded(facts) + 1),
    unreliable: replicas.filter((holder) => !reliable.includes(holder)).map(({ addr }) => addr),
    isPrimaryDurable: facts.roster?.durable?.addr === primary.addr,
  };
}
