/** Relates the servers that proxies report as failing to the nodes of the state. */
import { groupBy } from "../../common/group-by.js";
import { formatAddress, parseAddress, resolvedAddressOf } from "../../common/model/address.js";
import { originalServerOf } from "../../common/model/checked-backend.js";
import type { NodeRef } from "../../common/model/node.js";
import { balancerView, frontendOf } from "../render/balancer-view.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "../render/balancer-view.js";
import { checkedCopyOf } from "../render/haproxy/checked-copy.js";
import { serverName } from "../render/haproxy/server-line.js";
import type { StateView } from "../state/model.js";
import { isExpectedToServe } from "../state/proxies/proxy-failures.js";
import type { ProxySyncStatus } from "./sync-status.js";

export type FailingServer = {
  /** The proxy, as in `ProxySyncStatus`. */
  readonly target: string;
  /** The proxy's name for the server. */
  readonly name: string;
  /** Null for a server in the user's own part of the file. */
  readonly node: NodeRef | null;
  /** The proxy is known to send the server's traffic to others. */
  readonly isSkipped: boolean;
};

export type ReportingBalancer = {
  readonly name: string;
  readonly proxies: readonly Pick<ProxySyncStatus, "target" | "state" | "health">[];
};

/** Leaves out the nodes that the coordinators know to fail, which are reported as such. */
export function failingServersOf(
  state: StateView,
  { name, proxies }: ReportingBalancer,
): readonly FailingServer[] {
  const balancer = state.config.value.balancers[name];
  if (balancer === undefined || !proxies.some(({ health }) => health?.unanswered.length)) return [];
  const view = balancerView(state, balancer);
  const find = serverFinder(view);
  return proxies.flatMap(({ target, health }) => {
    // Older agents report the checked copy of a backend under its own name.
    const names = new Set(health?.unanswered.map(originalServerOf));
    const reported = [...names].map((each) => ({ name: each, server: find(each) }));
    const failing = new Set(reported.map(({ server }) => server?.node.addr));
    const skipping = view.clusters.filter(
      (slice) =>
        maySkip(view, slice) && slice.nodes.some(({ place, addr }) => place === "in" && !failing.has(addr)),
    );
    return reported.flatMap(({ name, server }): FailingServer[] => {
      if (server === undefined) return [{ target, name, node: null, isSkipped: false }];
      const { slice } = server;
      const node = {
        cluster: frontendOf(balancer, slice.name)?.cluster ?? slice.name,
        addr: server.node.addr,
      };
      return server.node.place === "in" && isExpectedToServe(state, node)
        ? [{ target, name, node, isSkipped: skipping.includes(slice) }]
        : [];
    });
  });
}

function maySkip(view: BalancerView, slice: ClusterSlice): boolean {
  return view.balancer.type === "haproxy" ? checkedCopyOf(view, slice) !== null : slice.skipsFailing === true;
}

type Server = { readonly slice: ClusterSlice; readonly node: NodeSlice };

/** Looks up `BACKEND/SERVER` or `SERVER`. The user names the backends in marker mode, so the address alone is enough. */
function serverFinder({ clusters }: BalancerView): (name: string) => Server | undefined {
  const servers = clusters.flatMap((slice) =>
    slice.nodes.flatMap((node) => aliasesOf(node).map((alias) => ({ alias, slice, node }))),
  );
  const byAlias = groupBy(servers, ({ alias }) => alias);
  return (name) => {
    const candidates = byAlias.get(name) ?? byAlias.get(name.slice(name.indexOf("/") + 1));
    return (
      candidates?.find(({ slice }) => name.startsWith(`${slice.name}/`)) ??
      candidates?.find(({ node }) => node.place === "in") ??
      candidates?.[0]
    );
  };
}

function aliasesOf(node: NodeSlice): readonly string[] {
  const address = parseAddress(node.addr);
  return [...new Set([node.addr, serverName(address), formatAddress(resolvedAddressOf(node, address))])];
}
