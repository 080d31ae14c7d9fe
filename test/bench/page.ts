/**
 * Measures the cost of many open web UIs while nodes change constantly: the coordinator's CPU, the event delay, and
 * whether a killed server is detected as fast as with a single reader.
 * Run `npm run build`, then: node --import tsx test/bench/page.ts [--readers 1000] [--changes 100] [--seconds 10] [--kills
 * 5] [--json]
 */
import { once } from "node:events";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { runDuckctl } from "../support/duckctl.js";
import { startWebService } from "./support/faulty-service.js";
import type { FaultyService } from "./support/faulty-service.js";
import { median, percentile, readOptions, rounded, textTable } from "./support/figures.js";
import { startProgram } from "./support/program.js";
import { usageOf } from "./support/process-usage.js";
import { startBenchTier } from "./support/tier.js";
import type { BenchTier } from "./support/tier.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), {
  readers: 1_000,
  changes: 100,
  seconds: 10,
  kills: 5,
});
const NODES = 50;
const READERS = fileURLToPath(new URL("./support/page-readers.mjs", import.meta.url));
const RECOVERY_TIMEOUT_MS = 10_000;

type Phase = {
  readonly readers: number;
  readonly changesPerSecond: number;
  /** Percent of one core. */
  readonly cpu: number;
  readonly delayP50Ms: number;
  readonly delayP99Ms: number;
  readonly detectionMs: number;
  readonly lost: number;
};

const service = await startWebService();
const fillers = Array.from({ length: NODES }, (_, at) => `"10.255.0.${at + 1}:80"`).join(", ");
const tier = await startBenchTier(`clusters:
  web: {type: http, nodes: ["127.0.0.1:${service.port}"], health_checks: [{type: http, every: 1s, timeout: 1s}]}
  idle: {type: tcp, pass_without_checks: true, nodes: [${fillers}]}
`);
try {
  const created = await runDuckctl(["-s", tier.address, "access", "create", "bench", "--role", "admin"]);
  const token = created.out.trim();
  const phases = [await measure(tier, token, 1), await measure(tier, token, numbers.readers)];
  if (isJson) console.log(JSON.stringify(phases));
  else
    console.log(
      textTable(
        ["readers", "changes/s", "CPU %", "delay p50", "delay p99", "kill to decision", "disconnected"],
        phases.map((each) => Object.values(each).map((value) => String(rounded(value)))),
      ),
    );
} finally {
  await tier.stop();
  await service.stop();
}

async function measure(
  { httpAddress, coordinator }: BenchTier,
  token: string,
  readers: number,
): Promise<Phase> {
  const delays: number[] = [];
  let onDown: (atMs: number) => void = () => undefined;
  const reader = await subscribe(httpAddress, token, (text) => {
    for (const [, time = ""] of text.matchAll(/data: \{"index":\d+,"at":"([^"]+)"/g))
      delays.push(Date.now() - Date.parse(time));
    const [, downAt] = /"at":"([^"]+)"[^\n]*healthy → down/.exec(text) ?? [];
    if (downAt !== undefined) onDown(Date.parse(downAt));
  });
  const others = await startProgram({
    command: process.execPath,
    args: [READERS, httpAddress, token, String(readers - 1)],
    readyWhen: null,
    hasIpc: true,
  });
  await once(others.child, "message");
  const end = new AbortController();
  const changing = toggleNodes(httpAddress, token, end.signal);
  const before = usageOf(coordinator.pid).cpuMs;
  const startedMs = performance.now();
  const detections: number[] = [];
  for (let kill = 0; kill < numbers.kills; kill++) {
    const decided = new Promise<number>((resolve) => (onDown = resolve));
    const brokenAtMs = Date.now();
    await service.injectFault("kill");
    detections.push((await decided) - brokenAtMs);
    await restartService(service, httpAddress, token);
  }
  await sleep(Math.max(0, startedMs + numbers.seconds * 1_000 - performance.now()));
  const seconds = (performance.now() - startedMs) / 1_000;
  const cpu = (usageOf(coordinator.pid).cpuMs - before) / seconds / 10;
  end.abort();
  const changes = await changing;
  others.child.send("lost");
  const [lost] = (await once(others.child, "message")) as [number];
  await others.stop();
  reader.destroy();
  return {
    readers,
    changesPerSecond: changes / seconds,
    cpu,
    delayP50Ms: median(delays),
    delayP99Ms: percentile(delays, 0.99),
    detectionMs: median(detections),
    lost,
  };
}

async function subscribe(address: string, token: string, onText: (text: string) => void): Promise<Socket> {
  const [host = "", port = ""] = address.split(":");
  const socket = connect(Number(port), host);
  await once(socket, "connect");
  socket.on("error", () => undefined);
  socket.on("data", (chunk: Buffer) => onText(chunk.toString()));
  socket.write(`GET /api/v1/events HTTP/1.1\r\nHost: ${address}\r\nAuthorization: Bearer ${token}\r\n\r\n`);
  return socket;
}

/** Disables and enables nodes, `--changes` times per second, until aborted. Returns the number of changes. */
async function toggleNodes(address: string, token: string, signal: AbortSignal): Promise<number> {
  const headers = { "content-type": "application/json", authorization: `Bearer ${token}` };
  const inFlight = new Set<Promise<unknown>>();
  let done = 0;
  const startedMs = performance.now();
  for (let at = 0; !signal.aborted; at++) {
    const action = Math.floor(at / NODES) % 2 === 0 ? "disable" : "enable";
    const url = `http://${address}/api/v1/nodes/idle/10.255.0.${(at % NODES) + 1}:80/${action}`;
    const work = fetch(url, { method: "POST", headers, body: "{}" }).then(async (response) => {
      if (!response.ok) throw new Error(`${url}: ${await response.text()}`);
      await response.arrayBuffer();
      done++;
    });
    inFlight.add(work);
    void work.finally(() => inFlight.delete(work));
    await sleep(Math.max(0, startedMs + ((at + 1) * 1_000) / numbers.changes - performance.now()));
  }
  await Promise.all(inFlight);
  return done;
}

async function restartService(
  { recover, port }: FaultyService,
  address: string,
  token: string,
): Promise<void> {
  await recover("kill");
  const headers = { authorization: `Bearer ${token}` };
  const deadlineMs = performance.now() + RECOVERY_TIMEOUT_MS;
  while (performance.now() < deadlineMs) {
    const response = await fetch(`http://${address}/api/v1/nodes/web/127.0.0.1:${port}`, { headers });
    if (((await response.json()) as { readonly state: string }).state === "healthy") return;
    await sleep(100);
  }
  throw new Error(`127.0.0.1:${port} is not healthy again after ${RECOVERY_TIMEOUT_MS} ms`);
}
