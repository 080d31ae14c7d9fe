/** Serves `agent.probes`: the liveness and readiness probes of a pod or container. */
import { createServer } from "node:http";
import type { ListenConfig } from "../../../common/config/schema/values.js";
import { causedBy } from "../../../common/errors.js";
import { limitConnections } from "../../../common/net/connection-limit.js";
import { closeServer, listenOnPort } from "../../../common/net/server-lifecycle.js";
import type { PodReadiness } from "./redis-readiness.js";

const IDLE_TIMEOUT_MS = 10_000;

/** @throws ClusterduckError LISTEN_FAILED */
export async function serveProbes(
  { host, port }: ListenConfig,
  readiness: () => Promise<PodReadiness>,
): Promise<{ close(): Promise<void> }> {
  const server = createServer(({ method, url = "" }, response) => {
    const respond = (status: number, text: string): void => {
      response.writeHead(status, { "content-type": "text/plain; charset=utf-8", allow: "GET, HEAD" });
      response.end(`${text}\n`);
    };
    const [route] = url.split("?");
    if (route !== "/livez" && route !== "/readyz") return respond(404, "Not found: use /livez or /readyz");
    if (method !== "GET" && method !== "HEAD") return respond(405, "Method not allowed: use GET");
    if (route === "/livez") return respond(200, "ok");
    void readiness().then(({ isReady, reason }) => respond(isReady ? 200 : 503, reason));
  });
  server.setTimeout(IDLE_TIMEOUT_MS);
  limitConnections(server);
  await listenOnPort(server, { host, port }).catch((cause: unknown) => {
    const hint = "Set another address with `agent: {probes: HOST:PORT}`";
    throw causedBy(cause, "LISTEN_FAILED", `Cannot listen on ${host}:${port} for probes`, hint);
  });
  return { close: () => closeServer(server) };
}
