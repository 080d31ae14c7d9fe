/** What records and `duckctl status` say about confirmed writes. No hint here may lead to split brain. Pure. */
import { TIMING } from "../../common/model/failover-timing.js";
import { andList } from "../../common/text/name-list.js";
import { counted } from "../../common/text/plural.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import { remembers } from "../../redis/safety/confirmed.js";
import type { Proof, Unproven } from "../../redis/safety/confirmed.js";
import { positionIn } from "../../redis/safety/history.js";
import type { ConfirmedWrites } from "../state/failover/model.js";
import { hasFewerKeys } from "./candidates.js";
import { confirmationFacts } from "./confirmed-writes.js";
import { hasProcessExited, hasRestarted } from "./primary-health.js";
import { serverAt } from "./view.js";
import type { ClusterView, FailoverProblem } from "./view.js";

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
  const holders = doubt.missing.map((addr) => describeHolder(view, addr));
  const waiting =
    holders.length === 0
      ? `an operator, because ${describeDoubt(view, target, doubt)}`
      : `${andList(holders, Infinity)}, which may hold confirmed writes that ${target} lacks`;
  const mayWrite = primary?.status === null && !hasProcessExited(view, primary);
  const precaution = mayWrite ? `stop Redis on ${primary.addr} or power off its host, and only then ` : "";
  return {
    message: `Failover waits for ${waiting} (wait_replicas: ${policy.waitReplicas}). Forcing ${target} may lose ${describeRisk(view, target)}`,
    hint: [
      ...remediesFor(view, doubt),
      `To accept that loss, ${precaution}run: duckctl nodes promote ${name} ${target} --force`,
    ].join(". "),
  };
}

function remediesFor(view: ClusterView, { missing }: Unproven): readonly string[] {
  if (missing.length === 0) return ["Choose a server. The other datasets are backed up first"];
  const members = view.evidence?.roster?.members;
  const strangers = missing.filter((addr) => serverAt(view, addr) === undefined);
  const added = view.servers.filter(({ addr }) => members !== undefined && members[addr] === undefined);
  return [
    `Bring back ${andList(missing, Infinity)}`,
    ...strangers.map(
      (addr) => `Failover can examine ${addr} only as a node: duckctl nodes add ${view.name} ADDR`,
    ),
    ...added.map(({ addr }) => `${addr} is new, and counts as a lost server unless you remove it again`),
  ];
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
  // A durable AOF is in doubt only if it is not the one that the primary wrote.
  const isReloaded = status.hasAof && !hasFewerKeys(view, status) && evidence.roster?.durable === undefined;
  if (target === primary?.addr && hasRestarted(view, status) && isReloaded)
    return `what its AOF lacks: with appendfsync everysec, up to 2 s of writes, and none after a clean shutdown. ${counts}`;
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
