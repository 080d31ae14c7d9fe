/** Starts a real proxy with the configuration rendered from a view, without a coordinator or an applier. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { staticConfig } from "../../agent/appliers/envoy/validate.js";
import { hostLines } from "../../agent/appliers/nginx/host-lines.js";
import type { EnvoyResources } from "../../common/model/envoy-resources.js";
import type { BalancerView } from "../../coordinator/render/balancer-view.js";
import { renderEnvoy } from "../../coordinator/render/envoy/render.js";
import { renderHaproxy } from "../../coordinator/render/haproxy/render.js";
import { renderNginx } from "../../coordinator/render/nginx/render.js";
import { atEnd, temporaryFolder } from "./at-end.js";
import { startEnvoy } from "./envoy.js";
import { freePort } from "./free-port.js";
import { startHaproxy } from "./haproxy.js";
import { startNginx } from "./nginx.js";

export function renderedText(view: BalancerView): string {
  const { type } = view.balancer;
  const rendering = (type === "nginx" ? renderNginx : type === "envoy" ? renderEnvoy : renderHaproxy)(view);
  if (rendering.kind === "refused") assert.fail(rendering.problems.join("; "));
  return rendering.files[0]?.text ?? "";
}

export async function writeNginxFile(
  folder: string,
  view: BalancerView,
): Promise<{ readonly file: string; readonly pidFile: string }> {
  const [file, pidFile] = [join(folder, "nginx.conf"), join(folder, "nginx.pid")];
  const { forHost } = hostLines({ path: file, reload: { kind: "pidFile", path: pidFile } });
  await writeFile(file, forHost(renderedText(view)));
  return { file, pidFile };
}

/** Resolves when the proxy accepts connections. It is stopped when the test ends. */
export async function startRendered(t: TestContext, view: BalancerView): Promise<void> {
  const proxy = await start(await temporaryFolder(t), view);
  atEnd(t, () => proxy.stop());
}

async function start(folder: string, view: BalancerView): Promise<{ stop(): Promise<void> }> {
  if (view.balancer.type === "nginx") return startNginx(await writeNginxFile(folder, view));
  if (view.balancer.type === "haproxy") {
    const file = join(folder, "haproxy.cfg");
    await writeFile(file, renderedText(view));
    return startHaproxy({ files: [file], masterSocket: join(folder, "master.sock") });
  }
  const [file, port] = [join(folder, "envoy.json"), await freePort()];
  const admin = { address: { socket_address: { address: "127.0.0.1", port_value: port } } };
  await writeFile(
    file,
    JSON.stringify({ admin, ...staticConfig(JSON.parse(renderedText(view)) as EnvoyResources) }),
  );
  return startEnvoy({ file, admin: `127.0.0.1:${port}` });
}
