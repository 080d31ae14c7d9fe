import { hasRoleCheck } from "../../../common/config/cluster-types.js";
import { secretValuesField } from "../../../common/config/secrets/variables.js";
import { isSameAttributes, nodeKey } from "../../../common/model/node.js";
import { isSameTags } from "../../../common/model/tags.js";
import type { ReplicatedConfig } from "../../../common/config/model.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { NodeConfig } from "../../../common/config/schema/node.js";
import { counted } from "../../../common/text/plural.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { expirePrimaryRecord } from "../failover/failovers.js";
import { followRename } from "../failover/rename.js";
import { differenceOf, archiveConfig, describeDifference } from "./config-history.js";
import { asStored, configAtLevel } from "../migrations/migrate.js";
import type { ConfigRecord, ProjectedFileRecord } from "./model.js";
import type { CommandResult, NodeRecord } from "../model.js";
import {
  changeAttributes,
  configuredOverlay,
  createNode,
  setNodeOverlay,
  passesWithoutChecks,
  UNCHECKED_CAUSE,
} from "../nodes/nodes.js";
import { beginRollouts } from "../proxies/rollouts.js";
import { cancelOrphanedRuns } from "../triggers/runs.js";
import { clusterConfig, clusterNodes, stableJson } from "../state.js";
import { retireNode } from "../nodes/replaced-nodes.js";

type ApplyConfigCommand = {
  readonly type: "applyConfig";
  readonly config: ReplicatedConfig;
  readonly yaml: string;
  readonly source: "file" | "api";
  /** Hash of the file's text if the source is "file", else empty. */
  readonly fileHash: string;
  /** Reject the command unless this is the current revision. */
  readonly ifRevision: number | null;
  readonly reason?: string;
  readonly secretValues?: readonly string[];
  readonly projectedFile?: ProjectedFileRecord;
};

/**
 * Applies a configuration. Only the difference between the old and the new configuration affects nodes. A node that was
 * removed through the API stays removed while its own entry is unchanged, and nodes added through the API or by an
 * agent are kept (docs/decisions/replicated-state.md#nodes-from-the-file-the-api-and-agents).
 */
export function applyConfig(context: ApplyContext, command: ApplyConfigCommand): CommandResult {
  const { state } = context;
  const before = state.config;
  if (command.ifRevision !== null && command.ifRevision !== before.revision) {
    const message = `Cannot apply the configuration: it is based on revision ${command.ifRevision}, but the current revision is ${before.revision}`;
    return refused("CONFLICT", message);
  }
  const { fileHash, projectedFile } = command.source === "file" ? command : before;
  const lastFile = { fileHash, ...(projectedFile && { projectedFile }) };
  // Stored forms are compared so that every version derives the same revisions from one log.
  const isSame =
    before.revision > 0 &&
    command.yaml === before.yaml &&
    stableJson(asStored(command.config)) === stableJson(asStored(before.value));
  if (isSame) {
    const { projectedFile: _replaced, ...kept } = before;
    state.config = { ...kept, source: command.source, ...lastFile };
    return ACCEPTED;
  }
  const { config: value, yaml, source } = command;
  for (const name of [...Object.keys(before.value.clusters), ...Object.keys(value.clusters)])
    context.touch(name);
  const { level } = state.featureLevel;
  const difference = differenceOf(
    configAtLevel(before.value, level).clusters,
    configAtLevel(value, level).clusters,
  );
  const origin = archiveConfig(context, command);
  state.config = {
    revision: context.index,
    source,
    ...lastFile,
    yaml,
    value,
    ...origin,
    ...secretValuesField(command.secretValues),
  };
  for (const cluster of Object.values(before.value.clusters)) expirePrimaryRecord(context, cluster);
  for (const cluster of Object.values(value.clusters)) {
    applyCluster(context, cluster, clusterConfig({ config: before }, cluster.name));
  }
  removeClusters(context, before);
  cancelOrphanedRuns(context);
  dropDeliveries(context, before.value.balancers);
  beginRollouts(context, before.value.balancers);
  const count = Object.keys(value.clusters).length;
  const reasonField = command.reason === undefined ? {} : { reason: command.reason };
  context.emit({
    type: "config",
    message: [
      `Applied a configuration with ${counted(count, "cluster")} from ${describeSource(context.by, source)}`,
      ...describeDifference(difference),
      ...Object.values(reasonField),
    ].join("; "),
    data: {
      revision: context.index,
      replaced: before.revision,
      source,
      by: context.by,
      ...difference,
      ...reasonField,
    },
  });
  return ACCEPTED;
}

/** The source of a configuration, for messages. Older entries do not name the coordinator that read the file. */
function describeSource(by: string, source: "file" | "api"): string {
  if (source === "api") return `the API (${by})`;
  const [, coordinator] = /^file:(.+)$/.exec(by) ?? [];
  return coordinator === undefined ? "the file" : `the file of coordinator "${coordinator}"`;
}

function removeClusters(context: ApplyContext, before: ConfigRecord): void {
  const added = Object.keys(context.state.config.value.clusters).filter(
    (name) => clusterConfig({ config: before }, name) === undefined,
  );
  for (const name of Object.keys(before.value.clusters)) {
    if (clusterConfig(context.state, name) !== undefined) continue;
    followRename(context, name, added);
    for (const node of clusterNodes(context.state, name)) context.removeNode(node);
  }
}

function applyCluster(
  context: ApplyContext,
  cluster: ClusterConfig,
  before: ClusterConfig | undefined,
): void {
  const former = new Map((before?.nodes ?? []).map((node) => [node.addr, node]));
  const configured = new Set(cluster.nodes.map((node) => node.addr));
  for (const { addr } of former.values()) {
    const node = context.state.nodes.get(nodeKey({ cluster: cluster.name, addr }));
    if (!configured.has(addr) && node?.source === "file") retireNode(context, node);
  }
  for (const node of cluster.nodes) applyNode(context, cluster, node, former.get(node.addr));
  // Roles from another source would never be updated again.
  if (hasRoleCheck(cluster) !== hasRoleCheck(before))
    for (const node of clusterNodes(context.state, cluster.name))
      if (node.role !== null) context.replaceNode({ ...node, role: null });
  if (passesWithoutChecks(cluster) && before !== undefined && !passesWithoutChecks(before)) {
    markAllHealthy(context, cluster);
  }
}

function applyNode(
  context: ApplyContext,
  cluster: ClusterConfig,
  wanted: NodeConfig,
  former: NodeConfig | undefined,
): void {
  if (former !== undefined && isSameNode(former, wanted)) return;
  const { addr, attributes, tags } = wanted;
  const overlay = configuredOverlay(wanted);
  const existing = context.state.nodes.get(nodeKey({ cluster: cluster.name, addr }));
  if (existing === undefined) {
    createNode(context, { cluster, addr, attributes, tags, source: "file", declaredBy: null, overlay });
    return;
  }
  changeAttributes(context, { ...existing, source: "file", declaredBy: null }, attributes, tags);
  applyConfiguredOverlay(context, existing, wanted, former);
}

/** The configuration changes only an override that it set itself, never an operator's. */
function applyConfiguredOverlay(
  context: ApplyContext,
  existing: NodeRecord,
  wanted: NodeConfig,
  former: NodeConfig | undefined,
): void {
  const before = former === undefined ? null : configuredOverlay(former);
  const after = configuredOverlay(wanted);
  if (before?.kind === after?.kind) return;
  const isFromConfig =
    existing.overlay === null ||
    existing.overlay.restart !== undefined ||
    existing.overlay.kind === before?.kind;
  const node = context.state.nodes.get(nodeKey(existing));
  if (!isFromConfig || node === undefined) return;
  setNodeOverlay(context, node, after, after?.reason ?? "changed in the configuration");
}

function markAllHealthy(context: ApplyContext, cluster: ClusterConfig): void {
  for (const node of clusterNodes(context.state, cluster.name)) {
    if (node.state === "healthy") continue;
    const { addr, state: from } = node;
    context.replaceNode({
      ...node,
      state: "healthy",
      heldState: "healthy",
      cause: UNCHECKED_CAUSE,
      isConclusive: false,
      sinceMs: context.atMs,
    });
    context.transitions.push({ cluster: cluster.name, addr, from, to: "healthy", cause: UNCHECKED_CAUSE });
    context.emit({
      type: "state",
      cluster: cluster.name,
      addr,
      message: `${from} → healthy: ${UNCHECKED_CAUSE}`,
      data: { from, to: "healthy", cause: UNCHECKED_CAUSE, isConclusive: false },
    });
  }
}

function isSameNode(a: NodeConfig, b: NodeConfig): boolean {
  return (
    a.isDisabled === b.isDisabled &&
    a.isSpare === b.isSpare &&
    isSameAttributes(a.attributes, b.attributes) &&
    isSameTags(a.tags, b.tags)
  );
}

/** Drops the delivery records of load balancers that were removed, or whose type or delivery method changed. */
function dropDeliveries({ state }: ApplyContext, before: ReplicatedConfig["balancers"]): void {
  const { deliveries, config } = state;
  for (const [key, { balancer }] of deliveries) {
    const [old, next] = [before, config.value.balancers].map((each) =>
      Object.hasOwn(each, balancer) ? each[balancer] : undefined,
    );
    if (next === undefined || old?.type !== next.type || old.deliver !== next.deliver) deliveries.delete(key);
  }
}
