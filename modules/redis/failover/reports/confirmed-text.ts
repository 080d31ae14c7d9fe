/** What records and `duckctl status` say about confirmed writes. No hint here may lead to split brain. Pure. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { andList } from "../../../../common/text/name-list.js";
import { counted } from "../../../../common/text/plural.js";
import { formatUtcTime } from "../../../../common/text/time-format.js";
import { remembers } from "../../safety/confirmed.js";
import type { Proof, Unproven } from "../../safety/confirmed.js";
import { positionIn } from "../../safety/history.js";
import type { ConfirmedWrites } from "../../../../common/model/redis/failover.js";
import { hasWholeAof } from "../plan/shortfall.js";
import { confirmationFacts } from "../datasets/confirmed-writes.js";
import { hasProcessExited, hasRestarted } from "../plan/primary-health.js";
import { isLive, serverAt } from "../view.js";
import type { ClusterView, FailoverProblem, LiveServer } from "../view.js";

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
  if (verdict.kind === "unproven") {
    const holders = andList([...verdict.missing, ...verdict.uncovered], Infinity);
    return record(
      "none",
      `The promotion was forced, although ${holders} may hold confirmed writes that ${target} lacks`,
    );
  }
  if (verdict.by === "primary")
    return record("complete", `${target} has all that ${target === old ? "it" : old} had accepted`);
  if (verdict.by === "quorum") return record("complete", describeQuorum(target, verdict));
  if (verdict.by === "promotion")
    return record("surviving", `${target} was promoted on a proof, but the leader did not record which one`);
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

/**
 * The problem while `target` is not proven to have the confirmed writes. The hint names `target` only if it has all that
 * the responding servers have, because a guess in a command that is ready to paste would pass for advice.
 */
export function unprovenTarget(view: ClusterView, target: string, doubt: Unproven): FailoverProblem {
  const { name, primary, policy, evidence } = view;
  const { missing, uncovered } = doubt;
  const holders = andList(
    missing.map((addr) => describeHolder(view, addr)),
    Infinity,
  );
  const waiting =
    missing.length === 0
      ? "an operator, because nothing shows which server has all confirmed writes"
      : `${holders}, which may hold confirmed writes that ${target} lacks`;
  const choices = view.servers
    .filter(isLive)
    .filter(({ addr }) => addr === target || uncovered.includes(addr));
  const lastCount =
    evidence?.lastSeen === undefined
      ? []
      : [`At its last check, the primary had ${counted(evidence.keys, "key")}`];
  const mayWrite = primary?.status === null && !hasProcessExited(view, primary);
  const precaution = mayWrite ? `stop Redis on ${primary.addr} or power off its host, and only then ` : "";
  const force = `To accept the loss instead, ${precaution}run: duckctl nodes promote ${name} ${choices.length > 1 ? "ADDR" : target} --force`;
  const choice =
    "Inspect these servers to find the newest data. The datasets that you do not choose are backed up";
  return {
    message: [
      `Failover waits for ${waiting} (wait_replicas: ${policy.waitReplicas})`,
      ...choices.map(
        (server) =>
          `${server.addr} has ${counted(server.status.keys, "key")}, and forcing it may lose ${describeRisk(view, server)}`,
      ),
      ...lastCount,
    ].join(". "),
    hint: [...remediesFor(view, doubt), ...(choices.length > 1 ? [choice] : []), force].join(". "),
  };
}

function remediesFor(view: ClusterView, { missing }: Unproven): readonly string[] {
  const members = view.evidence?.roster?.members;
  const nodes = missing.filter((addr) => serverAt(view, addr) !== undefined);
  const added = view.servers.filter(({ addr }) => members !== undefined && members[addr] === undefined);
  return [
    ...(nodes.length === 0 ? [] : [`Bring back ${andList(nodes, Infinity)}`]),
    ...missing
      .filter((addr) => !nodes.includes(addr))
      .map(
        (addr) =>
          `If ${addr} runs, let failover examine it: duckctl nodes add ${view.name} ${addr.split(" ")[0]}`,
      ),
    ...added.map(({ addr }) => `${addr} is new, and counts as a lost server unless you remove it again`),
  ];
}

function describeHolder(view: ClusterView, addr: string): string {
  const status = serverAt(view, addr)?.status;
  if (status === undefined) return `${addr} (not a node)`;
  return status?.isLoading === true ? `${addr} (loading its data)` : addr;
}

function describeRisk(view: ClusterView, server: LiveServer): string {
  const { evidence, wallMs, primary } = view;
  const { addr, status } = server;
  const isReloaded = status.keys > 0 && hasWholeAof(view, status);
  // A durable AOF is in doubt only if it is not the one that the primary wrote.
  if (
    server === primary &&
    hasRestarted(view, status) &&
    isReloaded &&
    evidence?.roster?.durable === undefined
  )
    return "what its AOF lacks: with appendfsync everysec, up to 2 s of writes, and none after a clean shutdown";
  const known = evidence?.replicas[addr];
  const inSyncMs = known?.behindSinceMs ?? evidence?.lastSeen?.atMs;
  const isIntact = known?.runId === status.runId ? positionIn(evidence, status) !== null : isReloaded;
  if (known === undefined || known.exclusion === "syncing" || inSyncMs === undefined || !isIntact)
    return "any confirmed write, because it has restarted or was not seen in sync";
  // A replica counts as in sync while it lags by a second or two, and an AOF may lack as much.
  const marginMs = (known.runId === status.runId ? 2 : 4) * TIMING.secondMs;
  const failed = status.hasFailedWrites ? "the replicated writes that have failed on it, and " : "";
  return `${failed}the writes since ${formatUtcTime(inSyncMs - marginMs, wallMs)}`;
}

/** One warning for the primary's replicas that are not nodes. */
export function strangerProblems(view: ClusterView | null): readonly FailoverProblem[] {
  const [first] = view?.strangers ?? [];
  if (view === null || first === undefined) return [];
  return [
    {
      severity: "warning",
      message: `The primary has replicas that are not nodes: ${view.strangers.join(", ")}. They can confirm writes, but a failover cannot examine them, so each counts as a lost server (wait_replicas)`,
      hint: `Stop that replication, or add each as a node: duckctl nodes add ${view.name} ${view.strangers.length === 1 ? first.split(" ")[0] : "ADDR"}`,
    },
  ];
}
