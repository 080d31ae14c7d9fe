import { isDeepStrictEqual } from "node:util";

import { ClusterduckError } from "../../errors.js";
import { bindListenersOf } from "./listeners.js";
import type { BindListener } from "./listeners.js";
import type { ReplicatedConfig } from "../model.js";
import type { BalancerConfig } from "../schema/balancers/balancer.js";
import { memoizeByObject } from "../../memoize.js";

/*
 * Settings of a load balancer that contradict each other, such as two frontends on one address. They are not checked
 * while a file is parsed, because a coordinator must still start with a conflict that an older version accepted.
 */

export type BalancerConflict = {
  readonly balancer: string;
  readonly message: string;
  readonly hint: string;
  /** Stable keys of the conflicting settings, which identify the same conflict in another revision. */
  readonly keys: readonly string[];
};

export const balancerConflicts = memoizeByObject((config: ReplicatedConfig): readonly BalancerConflict[] =>
  Object.values(config.balancers).flatMap((balancer) => [
    ...addressConflicts(balancer, config),
    ...upstreamConflicts(balancer),
  ]),
);

const SHOWN_MAX = 10;

/**
 * @param running The current configuration. Its conflicts are tolerated, so they do not block unrelated changes.
 * @throws ClusterduckError CONFIG_INVALID
 */
export function assertNoNewConflicts(config: ReplicatedConfig, running?: ReplicatedConfig): void {
  const tolerated = new Set(
    (running === undefined ? [] : balancerConflicts(running)).flatMap(({ keys }) => keys),
  );
  const added = balancerConflicts(config).filter(({ keys }) => !keys.every((each) => tolerated.has(each)));
  if (added.length === 0) return;
  const shown = added.slice(0, SHOWN_MAX);
  const problems = shown.map(({ balancer, message }) => `load balancer "${balancer}": ${message}`);
  if (added.length > shown.length) problems.push(`and ${added.length - shown.length} more`);
  throw new ClusterduckError("CONFIG_INVALID", `Cannot use the configuration: ${problems.join("; ")}`, {
    hint: [...new Set(shown.map(({ hint }) => hint))].join(". "),
  });
}

/** Warns about local load balancers that share an address, which works only in separate network namespaces. */
export function sharedAddressWarnings(config: ReplicatedConfig): readonly string[] {
  const local = Object.values(config.balancers)
    .filter(({ deliver }) => deliver === "local")
    .flatMap((balancer) =>
      bindListenersOf(balancer, config).map((listener) => ({ name: balancer.name, listener })),
    );
  return local.flatMap(({ name, listener }) => {
    const first = local.find(
      (each) => each.listener.host === listener.host && sharePort(each.listener, listener),
    );
    return first === undefined || first.name === name
      ? []
      : `load balancers ${first.name} and ${name} both listen on ${listener.address}, which works only if their proxies run in separate network namespaces`;
  });
}

function addressConflicts(balancer: BalancerConfig, config: ReplicatedConfig): readonly BalancerConflict[] {
  const conflicts: BalancerConflict[] = [];
  const earlier: BindListener[] = [];
  for (const second of bindListenersOf(balancer, config)) {
    for (const first of earlier) {
      const clash = sharePort(first, second) ? findClash(balancer, first, second) : null;
      if (clash === null) continue;
      const isIdentical = first.address === second.address;
      const subject =
        first.owner === second.owner
          ? `${first.owner} listens on ${isIdentical ? `${first.address} twice` : `${first.address} and ${second.address}`}`
          : isIdentical
            ? `${first.owner} and ${second.owner} both listen on ${first.address}`
            : `${first.owner} listens on ${first.address} and ${second.owner} on ${second.address}`;
      conflicts.push({
        balancer: balancer.name,
        message: `${subject}, ${clash.reason}`,
        hint: clash.hint ?? "Give each listener its own address or port",
        keys: [first, second].map(
          ({ owner, host, ports }) => `${balancer.name} ${owner} ${host} ${ports[0]}`,
        ),
      });
      break;
    }
    earlier.push(second);
  }
  return conflicts;
}

type Clash = { readonly reason: string; readonly hint?: string };

/** Why two listeners with a common port cannot both work; null if they can. A specific address wins over a wildcard. */
function findClash(balancer: BalancerConfig, first: BindListener, second: BindListener): Clash | null {
  const isSame = first.host === second.host;
  if (!isSame && !wildcardCovers(balancer, first, second) && !wildcardCovers(balancer, second, first))
    return null;
  const [a, b] = [first.frontend, second.frontend];
  const hasRoutes = a !== null && b !== null && (a.routes ?? b.routes) !== undefined;
  if (
    hasRoutes &&
    isSame &&
    first.owner !== second.owner &&
    !differIn(["interface", "namespace"], first, second)
  )
    return {
      reason: "but a frontend with routes handles every request to its address",
      hint: "Put all routes of an address into one frontend, or give each frontend its own address or port",
    };
  switch (balancer.type) {
    case "haproxy":
      return haproxyClash(balancer, first, second);
    case "nginx":
      if (first.frontend?.isTcp !== second.frontend?.isTcp)
        return { reason: "but nginx cannot share a port between HTTP and TCP frontends" };
      return isSame ? nginxClash(first, second) : null;
    case "envoy": {
      // The admin interface binds without SO_REUSEPORT. Over xDS, an exact repetition is sent only once.
      const isAdmin = second.frontend === null;
      const isRepeated = balancer.deliver === "ads" && isDeepStrictEqual(first, second);
      return isAdmin || (isSame && !isRepeated)
        ? { reason: "but Envoy can bind an address only once" }
        : null;
    }
    case "template":
      return null;
  }
}

/** HAProxy binds with SO_REUSEPORT, so it reports no error, and the kernel distributes the connections. */
function haproxyClash(balancer: BalancerConfig, first: BindListener, second: BindListener): Clash | null {
  if (differIn(["interface", "namespace"], first, second)) return null;
  if (balancer.globalOptions.some((line) => line.trim() === "noreuseport"))
    return { reason: "but with noreuseport HAProxy can bind an address only once" };
  if (first.host !== second.host) return null;
  const isIdentical =
    !differIn(["crt", "crt-list", "proto"], first, second) &&
    !differInFlags(first, second) &&
    routeIdentically(first, second);
  if (isIdentical) return null;
  return {
    reason: "so HAProxy would give each connection to either one at random",
    hint: 'Give each listener its own address or port, or keep one frontend and route by host name with "routes", or with "use_backend" in its options',
  };
}

/** Whether it makes no difference which of two HAProxy listeners gets a connection. */
function routeIdentically(first: BindListener, second: BindListener): boolean {
  const [a, b] = [first.frontend, second.frontend];
  if (a === null || b === null) return first.owner === second.owner;
  if (a.cluster === b.cluster && a.role === b.role && isDeepStrictEqual(a.options, b.options)) return true;
  // The user's rules can send every site to its own backend from both frontends.
  return [a, b].every(({ options }) => options.some((line) => /^\s*use_backend\s/.test(line)));
}

function nginxClash(first: BindListener, second: BindListener): Clash | null {
  if (first.owner === second.owner)
    return { reason: "but nginx uses only one bind per address and frontend" };
  if (differInFlags(first, second))
    return {
      reason:
        'but nginx applies "ssl" and "accept-proxy" to all frontends on an address, and only one has them',
    };
  const [firstNames, names] = [first.frontend?.serverNames, second.frontend?.serverNames];
  if (firstNames == null || names == null) return null;
  for (const name of names) if (!firstNames.has(name)) return null;
  return {
    reason: `so nginx would never use ${second.owner}`,
    hint: 'Give each frontend its own address or port, or its own "server_name" line in its options',
  };
}

function sharePort({ ports: a }: BindListener, { ports: b }: BindListener): boolean {
  return a[0] <= b[1] && b[0] <= a[1];
}

/** Whether `wide` is a wildcard that includes the other address. For nginx, `::` is rendered as IPv6-only. */
function wildcardCovers({ type }: BalancerConfig, wildcard: BindListener, { host }: BindListener): boolean {
  const isIpv6 = host.includes(":");
  if (wildcard.host === "0.0.0.0") return !isIpv6;
  return wildcard.host === "::" && (isIpv6 || (type !== "nginx" && !wildcard.parameters.includes("v6only")));
}

/** Whether clients must open their connections differently. */
function differInFlags(first: BindListener, second: BindListener): boolean {
  return ["ssl", "accept-proxy"].some(
    (flag) => first.parameters.includes(flag) !== second.parameters.includes(flag),
  );
}

function differIn(names: readonly string[], first: BindListener, second: BindListener): boolean {
  const valueOf = ({ parameters }: BindListener, name: string) =>
    parameters.find((_, at) => parameters[at - 1] === name);
  return names.some((name) => valueOf(first, name) !== valueOf(second, name));
}

/** The user's own file refers to the upstreams of an include file by name, so the renderer cannot rename one. */
function upstreamConflicts({ name, type, mode, clusters }: BalancerConfig): readonly BalancerConflict[] {
  if (type !== "nginx" || mode !== "include") return [];
  const firstByLowerCase = new Map(clusters.toReversed().map((cluster) => [cluster.toLowerCase(), cluster]));
  return clusters.flatMap((cluster) => {
    const first = firstByLowerCase.get(cluster.toLowerCase()) ?? cluster;
    if (first === cluster) return [];
    return {
      balancer: name,
      message: `clusters "${first}" and "${cluster}" would be the same upstream, because nginx ignores case`,
      hint: "Rename one of the clusters",
      keys: [first, cluster].map((each) => `${name} upstream ${each}`),
    };
  });
}
