import { parseAddress } from "../../common/model/address.js";
import { nameOf } from "../../sentinel/known-clusters.js";
import type { Instance, Watched } from "../../sentinel/known-clusters.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { currentPrimary, primaryRecord } from "../state/primary.js";
import { heldStateOf, clusterNodes } from "../state/state.js";

type State = Pick<StateView, "config" | "nodes" | "failovers">;

/** The Redis clusters as Sentinel clients see them. `before` is the previous result. */
export function watch(state: State, before: readonly Watched[]): readonly Watched[] {
  const clusters = Object.values(state.config.value.clusters).filter(({ type }) => type === "redis");
  if (clusters.length === 0) return [];
  const known = new Map(before.map((each) => [each.name, each]));
  return clusters.flatMap(({ name }) => watchOne(state, name, known.get(name)) ?? []);
}

function watchOne(state: State, name: string, last: Watched | undefined): Watched | null {
  const nodes = clusterNodes(state, name).filter(({ addr }) => parseAddress(addr).kind === "tcp");
  const current = currentPrimary(state, name)?.node;
  // The protocol cannot say "no primary", so the last announcement stands while every node is a replica.
  const primary = nodes.find((node) =>
    current === undefined
      ? last !== undefined && nameOf(instanceOf(node)) === nameOf(last.primary)
      : node.addr === current.addr,
  );
  if (primary === undefined) return null;
  const replicas = nodes.filter((node) => node !== primary).map(instanceOf);
  return { name, primary: instanceOf(primary), replicas, epoch: Number(primaryRecord(state, name)?.id ?? 0) };
}

function instanceOf(node: NodeRecord): Instance {
  const address = parseAddress(node.addr);
  const place = address.kind === "tcp" ? address : { host: address.path, port: 0 };
  return { host: place.host, port: place.port, isDown: heldStateOf(node) === "down" };
}
