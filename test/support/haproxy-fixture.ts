import assert from "node:assert/strict";
import { get, type Agent } from "node:http";
import { join } from "node:path";
import type { TestContext } from "node:test";

import type { Applier, Bundle } from "../../agent/appliers/applier.js";
import { createHaproxyApplier } from "../../agent/appliers/haproxy/applier.js";
import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { parseShowProc } from "../../agent/appliers/haproxy/master-reload.js";
import { systemClock } from "../../common/async/clock.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ProxyTargetConfig } from "../../common/config/schema/balancers/proxy-target.js";
import type { NodeSlice } from "../../coordinator/render/balancer-view.js";
import { renderHaproxy } from "../../coordinator/render/haproxy/render.js";
import { renderNginx } from "../../coordinator/render/nginx/render.js";
import { atEnd, temporaryFolder } from "./at-end.js";
import { freePort } from "./free-port.js";
import { startHaproxy, type HaproxyServer } from "./haproxy.js";
import { clusterSlice, haproxyConfig, nodeSlice, proxyTarget, viewOf } from "./haproxy-views.js";
import { needProgram } from "./needs.js";
import { startWebServer, type WebServer } from "./web-server.js";

/** Builds a bundle for these nodes. `port` is the port of HAProxy's frontend. */
export type BundleBuilder = ((nodes: readonly NodeSlice[], changes?: Partial<BalancerConfig>) => Bundle) & {
  readonly port: number;
};

export type HaproxyFixture = {
  readonly applier: Applier;
  readonly front: BundleBuilder;
  readonly webs: readonly WebServer[];
  readonly haproxy: HaproxyServer;
  readonly path: string;
  readonly masterSocket: string;
  /** Creates another applier on the same state directory, as after a restart. */
  readonly make: (target?: Partial<ProxyTargetConfig>) => Applier;
};

const signal = new AbortController().signal;
let index = 0;

/**
 * Starts web servers and an HAProxy in front of them, with a configuration file that an applier manages.
 * @param options.home The folder for that file and the applier's state. Default: the folder with the master socket.
 */
export async function startHaproxyFixture(
  t: TestContext,
  options: { readonly webs: number; readonly home?: string },
): Promise<HaproxyFixture> {
  needProgram("haproxy");
  const dir = await temporaryFolder(t, "duck-ha-");
  const webs = await Promise.all(Array.from({ length: options.webs }, startWebServer));
  atEnd(t, () => Promise.all(webs.map((web) => web.stop())));
  const port = await freePort();
  const { home = dir } = options;
  const path = join(home, "haproxy.cfg");
  const masterSocket = join(dir, "m.sock");
  const make: HaproxyFixture["make"] = (changes) =>
    createHaproxyApplier({
      balancer: "front",
      mode: "file",
      target: proxyTarget({ path, reload: { kind: "master", socket: masterSocket }, ...changes }),
      stateDir: join(home, "state"),
      clock: systemClock,
    });
  const bind = { web: { bind: [`127.0.0.1:${port}`], options: [] } };
  const front = Object.assign(
    (nodes: readonly NodeSlice[], changes: Partial<BalancerConfig> = {}) =>
      bundleOf(haproxyConfig({ frontends: bind, ...changes }), nodes),
    { port },
  );
  // HAProxy is not running yet. The apply fails, but writes the file that HAProxy needs to start.
  const first = front(webs.map((web) => nodeSlice(web.addr)));
  const early = await make().apply(first, signal);
  assert.match(early.error, /check that HAProxy is running/);
  const haproxy = await startHaproxy({ files: [path], masterSocket });
  atEnd(t, () => haproxy.stop());
  const applier = make();
  const outcome = await applier.apply(first, signal);
  assert.equal(outcome.error, "", haproxy.output());
  return { applier, front, webs, haproxy, path, masterSocket, make };
}

/** Renders a bundle for these nodes. Its fencing token is higher than that of all earlier bundles from here. */
export function bundleOf(config: BalancerConfig, nodes: readonly NodeSlice[]): Bundle {
  const sorted = [...nodes].sort((a, b) => (a.addr < b.addr ? -1 : 1));
  const render = config.type === "nginx" ? renderNginx : renderHaproxy;
  const rendering = render(viewOf(config, [clusterSlice(sorted)]));
  assert.equal(rendering.kind, "rendered");
  index++;
  return {
    balancer: config.name,
    kind: config.type,
    generation: rendering.generation,
    files: rendering.files,
    fencing: { term: 1, index },
    isUrgent: true,
  };
}

/** Process id of the newest worker. */
export async function workerOf(haproxy: HaproxyServer): Promise<string> {
  const { newestWorker } = parseShowProc(await queryHaproxy(haproxy.masterSocket, "show proc"));
  return String(newestWorker ?? "none");
}

/** Sends `count` requests and returns the distinct response bodies. */
export async function distinctResponses(port: number, count: number): Promise<ReadonlySet<string>> {
  const bodies = new Set<string>();
  for (let round = 0; round < count; round++) bodies.add(await fetchText(port));
  return bodies;
}

/** Sends one request and returns the response body. @throws Error unless the status is 200. */
export function fetchText(port: number, agent?: Agent): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = get(
      { host: "127.0.0.1", port, ...(agent === undefined ? { agent: false } : { agent }) },
      (response) => {
        let text = "";
        response.setEncoding("utf8");
        response.on("data", (chunk: string) => (text += chunk));
        response.on("end", () => {
          if (response.statusCode === 200) resolve(text);
          else reject(new Error(`status ${response.statusCode}`));
        });
      },
    );
    request.on("error", reject);
  });
}
