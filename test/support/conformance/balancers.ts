/** Runs the real HAProxy, nginx and Envoy with what the renderers produce for the same sites. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { staticConfig } from "../../../agent/appliers/envoy/validate.js";
import { hostLines } from "../../../agent/appliers/nginx/host-lines.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import type { EnvoyResources } from "../../../common/model/envoy-resources.js";
import type { BalancerView, ClusterSlice } from "../../../coordinator/render/balancer-view.js";
import { renderEnvoy } from "../../../coordinator/render/envoy/render.js";
import { renderHaproxy } from "../../../coordinator/render/haproxy/render.js";
import { renderNginx } from "../../../coordinator/render/nginx/render.js";
import { atEnd, temporaryFolder } from "../at-end.js";
import { envoyConfig } from "../envoy-golden.js";
import { startEnvoy } from "../envoy.js";
import { freePorts } from "../free-port.js";
import { haproxyConfig, viewOf } from "../haproxy-views.js";
import { startHaproxy } from "../haproxy.js";
import { nginxConfig } from "../nginx-golden.js";
import { startNginx } from "../nginx.js";
import { until } from "../until.js";

/** A cluster with one frontend. */
export type Site = Pick<ClusterSlice, "nodes"> &
  Partial<Pick<ClusterSlice, "type" | "checkedTls">> & {
    /** The options after the address in `bind`. */
    readonly bind?: string;
    readonly options?: readonly string[];
  };

const PROGRAMS = {
  HAProxy: {
    config: haproxyConfig,
    render: renderHaproxy,
    start: async (file: string, text: string) => {
      await writeFile(file, text);
      return startHaproxy({ files: [file], masterSocket: `${file}.sock` });
    },
  },
  nginx: {
    config: nginxConfig,
    render: renderNginx,
    start: async (file: string, text: string) => {
      const pidFile = `${file}.pid`;
      await writeFile(
        file,
        hostLines({ path: file, reload: { kind: "pidFile", path: pidFile } }).forHost(text),
      );
      return startNginx({ file, pidFile });
    },
  },
  Envoy: {
    config: envoyConfig,
    render: renderEnvoy,
    start: async (file: string, text: string) => {
      await writeFile(`${file}.json`, JSON.stringify(staticConfig(JSON.parse(text) as EnvoyResources)));
      return startEnvoy({ file: `${file}.json` });
    },
  },
};

export type ProxyProgram = keyof typeof PROGRAMS;
export const PROXY_PROGRAMS = Object.keys(PROGRAMS) as readonly ProxyProgram[];

/** Runs a load balancer until the test ends, and returns the port of each site. */
export async function startBalancer<Name extends string>(
  t: TestContext,
  program: ProxyProgram,
  sites: Readonly<Record<Name, Site>>,
  { changes, edit }: { changes?: Partial<BalancerConfig>; edit?: (text: string) => string } = {},
): Promise<Readonly<Record<Name, number>>> {
  const ports = await freePorts(Object.keys(sites).length);
  const entries = Object.entries<Site>(sites).map(([name, site], at) => ({
    name,
    site,
    port: ports[at] ?? 0,
  }));
  const frontends = Object.fromEntries(
    entries.map(({ name, site: { bind = "", options = [] }, port }) => [
      name,
      { bind: [`127.0.0.1:${port} ${bind}`.trim()], options },
    ]),
  );
  const clusters = entries.map(({ name, site }): ClusterSlice => ({
    type: "http",
    visibleRole: null,
    ...site,
    name,
  }));
  const balancer = PROGRAMS[program].config({ clusters: Object.keys(sites), frontends, ...changes });
  await startRendered(t, program, viewOf(balancer, clusters), { ports, ...(edit && { edit }) });
  return Object.fromEntries(entries.map(({ name, port }) => [name, port])) as Record<Name, number>;
}

/** Runs the rendering of a view until the test ends. Returns once the proxy listens on all `ports`. */
export async function startRendered(
  t: TestContext,
  program: ProxyProgram,
  view: BalancerView,
  { ports, edit }: { ports: readonly number[]; edit?: (text: string) => string },
): Promise<void> {
  const { render, start } = PROGRAMS[program];
  const rendering = render(view);
  assert.ok(rendering.kind === "rendered", JSON.stringify(rendering));
  const text = rendering.files[0]?.text ?? "";
  const server = await start(join(await temporaryFolder(t), "config"), edit?.(text) ?? text);
  atEnd(t, () => server.stop());
  for (const port of ports)
    await until(() => accepts(port), `${program} listens`).catch(() => assert.fail(server.output()));
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => resolve(socket.destroy().destroyed));
    socket.on("error", () => resolve(false));
  });
}
