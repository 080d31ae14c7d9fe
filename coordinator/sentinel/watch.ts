import { parseAddress } from "../../common/model/address.js";
import { nameOf } from "../../sentinel/known-clusters.js";
import type { Instance, Watched } from "../../sentinel/known-clusters.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { failoverUnderWay, newestFailover } from "../state/failovers.js";
import { heldStateOf, clusterNodes } from "../state/state.js";

/** The checks of a cluster have seen its new roles by then. Milliseconds. */
const SEEN_MS = 5_000;

/**
 * What the state says of the Redis clusters. Whoever was the primary in `before` stays that, though it may be down, until
 * another one is.
 */
export function watch(
  state: Pick<StateView, "config" | "nodes" | "failovers" | "atMs">,
  before: readonly Watched[],
): readonly Watched[] {
  const clusters = Object.values(state.config.value.clusters).filter(({ type }) => type === "redis");
  if (clusters.length === 0) return [];
  const known = new Map(before.map((each) => [each.name, each]));
  return clusters.flatMap(
    ({ name }) => watchOne({ name, nodes: clusterNodes(state, name), last: known.get(name) }, state) ?? [],
  );
}

function watchOne(
  {
    name,
    nodes: all,
    last,
  }: {
    readonly name: string;
    readonly nodes: readonly NodeRecord[];
    readonly last: Watched | undefined;
  },
  state: Pick<StateView, "failovers" | "atMs">,
): Watched | null {
  const nodes = all.filter(({ addr }) => parseAddress(addr).kind === "tcp");
  const primaries = nodes.filter((node) => node.role === "primary");
  const leading = primaries.filter((node) => heldStateOf(node) !== "down");
  const isLast = (node: NodeRecord): boolean =>
    last !== undefined && nameOf(instanceOf(node)) === nameOf(last.primary);
  const known = nodes.find(isLast);
  // Clients that come too early meet a replica, and some of them stay there.
  const isSettled = failoverUnderWay(state, name) === undefined;
  const { addr: chosen, atMs, id } = newestFailover(state, name) ?? { addr: null, atMs: 0, id: "0" };
  const isChosen = ({ addr }: NodeRecord): boolean => addr === chosen;
  // It leads already, though the checks have yet to see it.
  const promoted = state.atMs - atMs < SEEN_MS ? nodes.find(isChosen) : undefined;
  const next = promoted ?? leading.find(isChosen) ?? leading.find(isLast) ?? leading[0];
  // Nobody leads, and this coordinator has just started: the last one that did is told, as those that run tell it.
  const gone = primaries.find(isChosen) ?? primaries[0];
  const primary = (isSettled ? next : known) ?? known ?? next ?? gone;
  if (primary === undefined) return null;
  const replicas = nodes.filter((node) => node !== primary).map(instanceOf);
  return { name, primary: instanceOf(primary), replicas, epoch: Number(id) };
}

function instanceOf(node: NodeRecord): Instance {
  const address = parseAddress(node.addr);
  const place = address.kind === "tcp" ? address : { host: address.path, port: 0 };
  return { host: place.host, port: place.port, isDown: heldStateOf(node) === "down" };
}
