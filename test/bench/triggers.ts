/**
 * Measures the time from an event's log timestamp to the start of its trigger action, for a shell command and a
 * webhook. Each event comes from disabling or enabling a node.
 * Run `npm run build`, then: node --import tsx test/bench/triggers.ts [--rate 100] [--seconds 20] [--clusters 25]
 * [--members 3] [--warmup 10] [--json]
 * The `--warmup` seconds (JIT compilation) are in addition to `--seconds` and are reported in their own row.
 */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { constants, openSync } from "node:fs";
import { createServer } from "node:http";
import { Socket } from "node:net";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import { createGrpcClient } from "../../common/grpc/client.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { temporaryFolder } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { percentile, readOptions, textTable } from "./support/figures.js";
import { loadAverage } from "./support/process-usage.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), {
  rate: 100,
  seconds: 20,
  clusters: 25,
  members: 3,
  warmup: 10,
});
/** An action that has not started this long after the last event counts as missing. */
const TIMEOUT_MS = 10_000;
const SETTLE_MS = 3_000;
const ADDR = "10.0.0.1:80";

/** Both times are Unix milliseconds from this host's clock. */
type ActionStart = { readonly eventMs: number; readonly beganMs: number };

const toActionStart = (beganMs: number, event: string): ActionStart => ({
  eventMs: (JSON.parse(event) as { readonly atMs: number }).atMs,
  beganMs,
});

const cleanups: (() => Promise<void> | void)[] = [];
const owner = { after: (cleanup: () => Promise<void> | void) => void cleanups.push(cleanup) };
const actionStarts: ActionStart[] = [];
const receiver = createServer((request, response) => {
  const beganMs = Date.now();
  void text(request).then((body) => {
    actionStarts.push(toActionStart(beganMs, body));
    response.end();
  });
}).listen(0, "127.0.0.1");
cleanups.push(() => void receiver.close());
await once(receiver, "listening");
// The command writes to a FIFO and this process takes the time. Running `date` would add a process start.
const pipe = join(await temporaryFolder(owner), "began");
execFileSync("mkfifo", [pipe]);
const input = new Socket({ fd: openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK), writable: false });
createInterface({ input }).on("line", (line) => actionStarts.push(toActionStart(Date.now(), line)));
cleanups.push(() => void input.destroy());

try {
  const { port } = receiver.address() as AddressInfo;
  const rows = [
    ...(await measure("command", `{type: shell, commands: ['read -r e; echo "$e" > ${pipe}']}`)),
    ...(await measure("webhook", `{type: webhook, url: "http://127.0.0.1:${port}/"}`)),
  ];
  if (isJson) console.log(JSON.stringify(rows, null, 2));
  else {
    const cells = rows.map((row) => Object.values(row).map(String));
    console.log(textTable(["action", "events", "missing", "p50 ms", "p99 ms", "worst ms", "load"], cells));
  }
} finally {
  for (const cleanup of cleanups.reverse()) await cleanup();
}

async function measure(action: string, yaml: string) {
  const names = Array.from({ length: numbers.clusters }, (_, at) => `c${at}`);
  const cluster = `{type: tcp, pass_without_checks: true, nodes: ["${ADDR}", "10.0.0.2:80"], triggers: [{on: active, do: [${yaml}]}]}`;
  const tier = await startCoordinatorTier(owner, {
    size: numbers.members,
    yaml: `clusters:\n${names.map((name) => `  ${name}: ${cluster}`).join("\n")}`,
  });
  await tier.settled();
  const client = createGrpcClient(ControlService, (await tier.leader()).grpc);
  // Let the burst of events from the initial configuration pass.
  await sleep(SETTLE_MS);
  const sinceMs = Date.now();
  const delays = (): readonly number[] =>
    actionStarts
      .filter(({ eventMs }) => eventMs >= sinceMs)
      .sort((left, right) => left.eventMs - right.eventMs)
      .map(({ eventMs, beganMs }) => beganMs - eventMs);
  const events = numbers.rate * (numbers.warmup + numbers.seconds);
  const sent: Promise<unknown>[] = [];
  const startedMs = performance.now();
  for (let at = 0; at < events; at++) {
    await sleep(startedMs + (at * 1_000) / numbers.rate - performance.now());
    const node = { cluster: names[at % names.length] ?? "", addr: ADDR };
    const intent = Math.floor(at / names.length) % 2 === 0 ? "disable" : "enable";
    // Wait for the node's previous request: one that overtook it would change nothing and cause no event.
    const change = Promise.resolve(sent[at - names.length]).then(() =>
      client.call.setNodeIntent({ node, intent }, { timeoutMs: TIMEOUT_MS }),
    );
    // Avoid an unhandled rejection. `Promise.all` below throws the error, so that the cleanup runs.
    change.catch(() => undefined);
    sent.push(change);
  }
  await Promise.all(sent);
  const load = loadAverage();
  const deadlineMs = performance.now() + TIMEOUT_MS;
  while (delays().length < events && performance.now() < deadlineMs) await sleep(100);
  client.close();
  for (const member of tier.members) await member.program().kill();
  const delaysMs = delays();
  const rowOf = (name: string, some: readonly number[], wanted: number) => {
    const [p50Ms, p99Ms, worstMs] = [0.5, 0.99, 1].map((share) => percentile(some, share));
    return { action: name, events: wanted, missing: wanted - some.length, p50Ms, p99Ms, worstMs, load };
  };
  const first = numbers.rate * numbers.warmup;
  return [
    rowOf(`${action}, warm-up`, delaysMs.slice(0, first), first),
    rowOf(action, delaysMs.slice(first), events - first),
  ];
}
