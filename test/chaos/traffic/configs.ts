/** The same service, configured for clusterduck as in docs/load-balancers/production.md, and for the plain proxies. */
import { temporaryPaths } from "../../support/nginx.js";
import { MANAGED, PROXIES } from "./schedule.js";
import type { Proxy } from "./schedule.js";

/** What the operator can change. */
export type ServiceConfig = {
  readonly nodes: readonly string[];
  readonly checkRoute: "health" | "typo";
  /** The value of a response header. */
  readonly revision: number;
};

export const POLICY = { eject_outliers: true } as const;

export function portOf(proxy: Proxy): number {
  return 9080 + PROXIES.indexOf(proxy);
}

/** The trigger appends its time and its list to the file `triggered` in `folder`. */
export function managedConfig(
  { nodes, checkRoute, revision }: ServiceConfig,
  {
    folder,
    triggerMs,
    policy,
  }: { readonly folder: string; readonly triggerMs: number; readonly policy: object },
): string {
  const balancer = (type: Proxy, frontend: object = {}): object => ({
    type,
    clusters: ["shop"],
    frontends: { shop: { bind: `:${portOf(type)}`, ...frontend } },
  });
  const inFile = { mode: "file", deliver: "agents" };
  const command = `sleep ${triggerMs / 1_000}; echo "$(date +%s%3N) $nodes_active_addrs" >>triggered`;
  return JSON.stringify({
    clusters: {
      shop: {
        type: "http",
        nodes,
        policy,
        health_checks: [{ type: "http", url: `/${checkRoute}/${MANAGED.join("/")}`, every: "1s" }],
        triggers: [{ on: ["active"], do: [{ type: "shell", cwd: folder, commands: [command] }] }],
      },
    },
    balancers: {
      haproxy: {
        ...balancer("haproxy", { options: [`http-response set-header X-Revision ${revision}`] }),
        ...inFile,
        canary: "1m",
      },
      nginx: {
        ...balancer("nginx", { options: [`add_header X-Revision ${revision};`] }),
        ...inFile,
        defaults: temporaryPaths(folder).split(/(?<=;) /),
      },
      envoy: balancer("envoy"),
    },
  });
}

/** Has the timeouts and retries of a managed HAProxy. */
export function plainHaproxyConfig({ nodes, checkRoute, revision }: ServiceConfig): string {
  return `global
  maxconn 1000
defaults
  mode http
  timeout connect 5s
  timeout client 1m
  timeout server 1m
  retries 3
  option redispatch 1
listen shop
  bind :${portOf("plain-haproxy")}
  balance roundrobin
  http-response set-header X-Revision ${revision}
  option httpchk GET /${checkRoute}/plain-haproxy
${nodes.map((node) => `  server ${node} ${node} check inter 1s\n`).join("")}`;
}

/** Has nginx's default passive checks, and the timeouts of a managed nginx. */
export function plainNginxConfig({ nodes, revision }: ServiceConfig, folder: string): string {
  return `pid ${folder}/plain-nginx.pid;
error_log stderr notice;
events {}
http {
  access_log off;
  ${temporaryPaths(folder)}
  proxy_connect_timeout 5s;
  upstream shop { ${nodes.map((node) => `server ${node};`).join(" ")} }
  server {
    listen ${portOf("plain-nginx")};
    add_header X-Revision ${revision};
    location / { proxy_pass http://shop; }
  }
}
`;
}
