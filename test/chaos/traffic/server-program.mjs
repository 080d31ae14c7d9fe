/**
 * A web server with a limited capacity. Arguments: its host's name, the file with its behaviour, and its ports.
 * Plain JavaScript, because a deploy starts it many times.
 *
 * `/work/PROXY` waits in a queue that serves one request at a time. Each proxy has its own queue, so that one proxy's
 * mistake cannot slow down its rival. `/health/PROXY/...` waits for the mean length of these proxies' queues.
 * A managed proxy's own check has the same URL as clusterduck's, but waits only in that proxy's queue.
 */
import { readFileSync } from "node:fs";
import { createServer } from "node:http";

/** A longer queue rejects requests. */
const QUEUE_MAX_MS = 2_000;
/** The proxies that send checks, by their User-Agent header. */
const CHECKERS = new Map([
  [undefined, "haproxy"],
  ["Envoy/HC", "envoy"],
]);

const [host, file, ...ports] = process.argv.slice(2);
const busyUntilMs = new Map();
const queueMs = (proxy) => Math.max(0, (busyUntilMs.get(proxy) ?? 0) - performance.now());

function serve(request, response) {
  const { failsChecks, failsRequests, workMs } = JSON.parse(readFileSync(file, "utf8"));
  const [, route, ...named] = request.url.split("/");
  const checker = CHECKERS.get(request.headers["user-agent"]);
  const proxies = named.includes(checker) ? [checker] : named;
  const respond = (status, afterMs = 0) =>
    setTimeout(() => response.writeHead(status, { "x-server": host, "content-length": 0 }).end(), afterMs);
  const waitMs = proxies.reduce((sum, proxy) => sum + queueMs(proxy) / proxies.length, 0);
  request.resume();
  if (route === "drop") return request.socket.destroy();
  if (route === "health") return failsChecks ? respond(503) : respond(200, waitMs);
  if (route !== "work") return respond(404);
  if (failsRequests || waitMs > QUEUE_MAX_MS) return respond(503);
  busyUntilMs.set(proxies[0], performance.now() + waitMs + workMs);
  return respond(200, waitMs + workMs);
}

const servers = ports.map((port) => createServer(serve).listen(Number(port), "0.0.0.0"));
process.on("SIGTERM", () => {
  for (const server of servers) server.close();
  setInterval(() => servers.forEach((server) => server.closeIdleConnections()), 10).unref();
});
