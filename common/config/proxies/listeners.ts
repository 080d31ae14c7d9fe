import ipaddr from "ipaddr.js";

import { formatAddress } from "../../model/address.js";
import { haproxyWords } from "../../text/haproxy-quote.js";
import type { ReplicatedConfig } from "../model.js";
import type { BalancerConfig } from "../schema/balancers/balancer.js";
import type { FrontendConfig } from "../schema/balancers/frontend.js";
import { serverNamesOf } from "./lines/nginx-directives.js";
import { protocolOf } from "./protocol.js";
import { effectiveBindsOf } from "./route-table.js";

/** One address, or range of ports, that a load balancer's proxies listen on. */
export type BindListener = {
  /** What listens here, for messages: `frontend "shop"`, `the admin interface`. */
  readonly owner: string;
  /** As the user wrote it. */
  readonly address: string;
  /** An IP address in canonical form. Host names, paths and other address families are compared as text. */
  readonly host: string;
  /** The first and the last port; 0 for an address without ports. */
  readonly ports: readonly [number, number];
  /** The parameters that follow the address in the bind. */
  readonly parameters: readonly string[];
  /** Null for a listener that does not route to a cluster. */
  readonly frontend: Frontend | null;
};

type Frontend = FrontendConfig & {
  readonly cluster: string;
  readonly isTcp: boolean;
  /** The host names from nginx's `server_name`. Null for other proxies, or if unknown. */
  readonly serverNames: ReadonlySet<string> | null;
};

/** All listeners that are known from the configuration. Frontends come first, in rendering order. */
export function bindListenersOf(
  balancer: BalancerConfig,
  { clusters }: ReplicatedConfig,
): readonly BindListener[] {
  if (balancer.mode !== "file") return [];
  const isHaproxy = balancer.type === "haproxy";
  const frontends = Object.entries(balancer.frontends)
    .map(([name, config]) => ({ name, config, cluster: config.cluster ?? name }))
    .sort((a, b) => balancer.clusters.indexOf(a.cluster) - balancer.clusters.indexOf(b.cluster))
    .flatMap(({ name, config, cluster }) => {
      const { options } = config;
      if (isHaproxy && options.some((line) => line.trim() === "disabled")) return [];
      const frontend = {
        ...config,
        cluster,
        isTcp:
          config.routes === undefined && protocolOf(balancer, clusters[cluster]?.type ?? "http") === "tcp",
        serverNames: balancer.type === "nginx" ? serverNamesOf(options) : null,
      };
      const binds = [...effectiveBindsOf(config), ...(isHaproxy ? bindsIn(options) : [])];
      return binds.flatMap((text) => readBind(text, `frontend "${name}"`, frontend));
    });
  return [...frontends, ...managementListeners(balancer)];
}

function managementListeners(balancer: BalancerConfig): readonly BindListener[] {
  const { envoy, target, globalOptions, defaultsOptions } = balancer;
  if (envoy?.admin != null)
    return readBind(formatAddress({ kind: "tcp", ...envoy.admin }), "the admin interface");
  if (balancer.type !== "haproxy") return [];
  // The renderer leaves stats_socket out when the user's own lines declare a socket.
  const hasOwnSocket = globalOptions.some((line) => /^\s*stats\s+socket\s/.test(line));
  return [
    ...bindsIn(globalOptions).flatMap((text) => readBind(text, 'a line in "global"')),
    ...bindsIn(defaultsOptions).flatMap((text) => readBind(text, 'a line in "defaults"')),
    ...(target?.statsSocket == null || hasOwnSocket ? [] : socketAt(target.statsSocket, "stats_socket")),
    ...(target?.reload.kind === "master" ? socketAt(target.reload.socket, "the master socket") : []),
  ];
}

function socketAt(path: string, owner: string): readonly BindListener[] {
  return [{ owner, address: path, ...socketOf(path), parameters: [], frontend: null }];
}

/** The arguments of HAProxy's `bind` and `stats socket` lines. Only HAProxy can tell which conditional lines apply. */
function bindsIn(lines: readonly string[]): readonly string[] {
  if (lines.some((line) => line.trim().startsWith(".if"))) return [];
  return lines.flatMap((line) => /^\s*(?:bind|stats\s+socket)\s(.*)/.exec(line)?.[1] ?? []);
}

/** Parses a bind leniently: unlike `parseBind`, it accepts everything that HAProxy may understand. */
function readBind(text: string, owner: string, frontend: Frontend | null = null): readonly BindListener[] {
  const [addresses = "", ...parameters] = haproxyWords(text);
  return addresses
    .split(",")
    .map((address) => ({ owner, address, ...socketOf(address), parameters, frontend }));
}

function socketOf(address: string): Pick<BindListener, "host" | "ports"> {
  const match = /^(?:(?:ipv|tcp)([46]?)@)?([^@/]*):(\d+)(?:-(\d+))?$/.exec(address);
  if (match === null) return { host: address.replace(/^unix@/, ""), ports: [0, 0] };
  const [, family, hostText = "", first, last = first] = match;
  const wildcard = family === "6" ? "::" : "0.0.0.0";
  const host = hostText === "" || hostText === "*" ? wildcard : hostText.replace(/^\[(.*)\]$/, "$1");
  return {
    host: ipaddr.isValid(host) ? ipaddr.process(host).toString() : host.toLowerCase(),
    ports: [Number(first), Number(last)],
  };
}
