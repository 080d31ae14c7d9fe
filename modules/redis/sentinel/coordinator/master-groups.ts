import { CLUSTER_TYPES } from "../../../../common/config/cluster-types.js";
import { parseAddress } from "../../../../common/model/address.js";
import { nodeKey } from "../../../../common/model/node.js";
import { instanceName } from "../known-clusters.js";
import type { Instance, MasterGroup } from "../known-clusters.js";
import { failoverInProgress } from "../../../../coordinator/state/failover/failover-records.js";
import type { NodeRecord, StateView } from "../../../../coordinator/state/model.js";
import { failoverPolicyOf, routedIpOf } from "../../../../coordinator/state/failover/policy.js";
import { currentPrimary, lastChange, primaryRecord } from "../../../../coordinator/state/failover/primary.js";
import { mayServeReads } from "../../../../coordinator/state/nodes/traffic.js";
import { heldStateOf, clusterNodes } from "../../../../coordinator/state/state.js";
import { isPrimaryFenced } from "./fenced-servers.js";
import type { ServerReport } from "./server-reports.js";

type State = Pick<StateView, "config" | "nodes" | "failovers">;
/** The latest health check data of each server, by `nodeKey()`. */
type Reports = ReadonlyMap<string, ServerReport>;

/**
 * The Redis clusters as Sentinel clients see them. `before` is the previous result.
 * @param changed If set, all other clusters keep their previous group.
 */
export function masterGroups(
  state: State,
  before: readonly MasterGroup[],
  reports: Reports,
  changed?: ReadonlySet<string>,
): readonly MasterGroup[] {
  const clusters = Object.values(state.config.value.clusters).filter(
    ({ type }) => CLUSTER_TYPES[type].speaksResp,
  );
  const known = new Map(before.map((each) => [each.name, each]));
  return clusters.flatMap(
    ({ name }) =>
      (changed?.has(name) === false ? known.get(name) : groupOf(state, name, known.get(name), reports)) ?? [],
  );
}

function groupOf(
  state: State,
  name: string,
  last: MasterGroup | undefined,
  reports: Reports,
): MasterGroup | null {
  const policy = failoverPolicyOf(state, name);
  const instances = new Map(
    clusterNodes(state, name).flatMap((node) => entriesOf(node, reports, routedIpOf(policy, node))),
  );
  const current = currentPrimary(state, name)?.node.addr;
  const lastPrimary = [...instances.values()].find(
    (each) => last !== undefined && instanceName(each) === instanceName(last.primary),
  );
  // The protocol cannot express "no primary", so the last one stays while every node is a replica.
  const primary = current === undefined ? lastPrimary : instances.get(current);
  if (primary === undefined) return null;

  const record = primaryRecord(state, name);
  const hasReplacedPrimary =
    record?.to === current && (record?.replaced ?? record?.from ?? current) !== current;
  // Clients get the announced address only of a promoted primary.
  const isPromoted =
    policy.connectBy === "ip" ||
    hasReplacedPrimary ||
    last?.isPromoted === true ||
    (last !== undefined && primary !== lastPrimary);
  const pending = failoverInProgress(state, name);
  const target = pending === undefined ? undefined : instances.get(pending.to);
  const primaryReport = reports.get(nodeKey({ cluster: name, addr: current ?? "" }));
  const replicas = clusterNodes(state, name).flatMap((node) => {
    const instance = instances.get(node.addr);
    if (instance === undefined || instance === primary) return [];
    // Most clients choose replicas by their flags alone, and ignore `master-link-status`.
    return mayServeReads(state, node) ? instance : { ...instance, isDown: true };
  });
  return {
    name,
    primary: isPrimaryFenced(state, name, primaryReport, last) ? { ...primary, isFenced: true } : primary,
    replicas,
    epoch: Number(lastChange(state, name)?.id ?? 0),
    downAfterMs: policy.downAfterMs,
    ...(isPromoted ? { isPromoted } : {}),
    ...(target === undefined || target === primary
      ? {}
      : { failover: { to: instanceName(target), isPlanned: pending?.from !== null } }),
  };
}

/** The node as a Sentinel instance, keyed by address. Empty for a Unix socket, which the protocol cannot express. */
function entriesOf(
  node: NodeRecord,
  reports: Reports,
  ip: string | undefined,
): readonly (readonly [addr: string, Instance])[] {
  const address = parseAddress(node.addr);
  if (address.kind !== "tcp") return [];
  const isDown = heldStateOf(node) === "down";
  const report = reports.get(nodeKey(node));
  const announcedAs =
    report?.info.announcedAs ?? (ip === undefined ? null : { host: ip, port: address.port });
  const instance: Instance = {
    host: address.host,
    port: address.port,
    isDown,
    ...(isDown && !node.isConclusive ? { isSilent: true } : {}),
    ...(node.symptom === "foreign" ? { isForeign: true } : {}),
    ...(report === undefined ? {} : { info: { ...report.info, announcedAs }, progress: report.progress }),
  };
  return [[node.addr, instance]];
}
