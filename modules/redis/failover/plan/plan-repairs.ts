/** Makes every server replicate from a working primary, without overwriting writes that only that server holds. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { mayOverwrite, needsBackup } from "../datasets/overwrites.js";
import { backupLimitReason, planComparison } from "./plan-backup.js";
import { divergedDataset, foreignDataset } from "../reports/problems.js";
import { nextRoleChangeMs } from "../role-changes.js";
import { isForeignPrimary, isLive, serverAt, wait } from "../view.js";
import type { FailoverAction, ClusterView, LiveServer } from "../view.js";

export function planRepairs(view: ClusterView, primary: LiveServer): FailoverAction {
  const actions = view.servers
    .filter(isLive)
    .filter((server) => server !== primary)
    .map((server) => planServer(view, server, primary));
  const action = actions.find(({ kind }) => kind === "fence") ?? actions.find(({ kind }) => kind !== "wait");
  // A step costs a round trip to the quorum, and the failsafe protects a new primary only once all replicas follow it.
  if (action !== undefined && "addrs" in action) {
    const addrs = actions.flatMap((each) => (each.kind === action.kind && "addrs" in each ? each.addrs : []));
    return { ...action, addrs };
  }
  const waits = actions.filter((each) => each.kind === "wait");
  const reason = waits.find((each) => each.reason !== "settled")?.reason ?? "settled";
  return action ?? { kind: "wait", reason, problems: waits.flatMap(({ problems }) => problems) };
}

function planServer(view: ClusterView, server: LiveServer, primary: LiveServer): FailoverAction {
  const { addr, status, attempts } = server;
  if (status.isLoading) return wait("loading");
  if (status.role === "other") return wait("notManaged");
  if (attempts.isBackingUp && status.role === "fenced") return wait("backingUp", attempts.problem);
  if (isForeignPrimary(server) && status.keys > 0)
    return wait("blocked", foreignDataset(view, server, primary));
  const isAttached = status.role === "replica" && !isMisconfigured(view, server, primary);
  // A link to the primary's previous process can be reported as up for a minute.
  const isInSync =
    status.isLinkUp &&
    (status.source !== primary.addr || status.replicationId === primary.status.replicationId);
  if (isAttached && (isInSync || !needsBackup(view, server) || wasFoundSyncing(view, server))) {
    // A changed password shows only when a replica reconnects, so `masterauth` is also checked while the link is up.
    const everyMs = status.isLinkUp ? TIMING.settingsMs : TIMING.commandMs;
    const isDue = view.nowMs - attempts.authenticatedMs >= everyMs;
    return isDue ? { kind: "authenticate", addrs: [addr] } : wait("settled");
  }
  if (view.nowMs < attempts.retryAtMs) return wait("backingOff", attempts.problem);
  // The dataset has to stop changing before it can be compared or saved.
  if (status.role === "primary") return { kind: "fence", addr };
  if (view.nowMs < nextRoleChangeMs(view, server)) return wait("backingOff");
  if (mayOverwrite(view, server) && awaitsComparisons(view, primary)) return wait("backingUp");
  if (!needsBackup(view, server)) return { kind: "attach", addrs: [addr], isConfirmed: false };
  if (status.role !== "fenced") return { kind: "detach", addr };
  const limit = backupLimitReason(view, server);
  if (limit === null || planComparison(view, server) !== null) return { kind: "backUp", addr };
  return wait("blocked", divergedDataset(view, server, limit));
}

/** With min-replicas-to-write, the first replica lets writes in, and the other datasets would then need backups. */
function awaitsComparisons({ servers, record, wallMs }: ClusterView, primary: LiveServer): boolean {
  return (
    primary.status.connectedReplicas === 0 &&
    wallMs - (record?.end.atMs ?? 0) < TIMING.restartMs &&
    servers
      .filter(isLive)
      .some(
        ({ status, attempts }) => (status.isLoading && !status.isSyncing) || attempts.isComparing === true,
      )
  );
}

/** The operator, not a failover, pointed the replica at this primary. */
function wasFoundSyncing({ mode }: ClusterView, { node }: LiveServer): boolean {
  return mode !== "auto" || node.hasJoined !== true;
}

/** A working chain of replicas is the operator's choice, unless it runs through the former primary. */
function isMisconfigured(view: ClusterView, { addr, status }: LiveServer, primary: LiveServer): boolean {
  if (status.source === primary.addr) return false;
  // A failover among external servers leaves a chain through one of them, and they are stopped after the move.
  if (view.policy.externalPrimary !== undefined) return true;
  // Redis takes a minute to notice that its primary's host is gone.
  const isSourceLost = serverAt(view, status.source)?.status === null;
  return !status.isLinkUp || isSourceLost || status.source === view.formerPrimary || isDeadEnd(view, addr);
}

/** The replication chain is a cycle or ends at a fenced server, so its links are up but carry no writes. */
function isDeadEnd(view: ClusterView, addr: string): boolean {
  let status = serverAt(view, addr)?.status;
  for (const _ of view.servers) {
    if (status?.role !== "replica") return status?.role === "fenced";
    status = serverAt(view, status.source)?.status;
  }
  return status?.role === "replica";
}
