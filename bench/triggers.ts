/**
 * From an event, as the log stamps it, to the moment at which the action of its trigger begins: a command that says so
 * first, and a webhook as its receiver gets it. Three coordinators, and each event is an operator's word on a node.
 * Run: node --import tsx bench/triggers.ts [--rate 100] [--seconds 20] [--clusters 25] [--members 3] [--warmup 10] [--json]
 * The first `--warmup` seconds after the start, in which Node still compiles, come on top and have a row of their own.
 * The programs come from dist/: `npm run build` first.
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

import { createGrpcClient } from "../common/grpc/client.js";
import { ControlService } from "../proto/gen/clusterduck/v1/control_pb.js";
import { temporaryFolder } from "../test/support/at-end.js";
import { startCoordinatorTier } from "../test/support/coordinator-tier.js";
import { percentile, readOptions, textTable } from "./support/figures.js";
import { loadAverage } from "./support/process-usage.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), {
  rate: 100,
  seconds: 20,
  clusters: 25,
  members: 3,
  warmup: 10,
});
/** Events whose actions have not begun so long after the last one are counted as missing. */
const PATIENCE_MS = 10_000;
const FIRST_MS = 3_000;
const ADDR = "10.0.0.1:80";

/** Of the host's clock, which the log's stamps are of, too. */
type Began = { readonly eventMs: number; readonly beganMs: number };

const readBegan = (beganMs: number, event: string): Began => ({
  eventMs: (JSON.parse(event) as { readonly atMs: number }).atMs,
  beganMs,
});

const endings: (() => Promise<void> | void)[] = [];
const owner = { after: (ending: () => Promise<void> | void) => void endings.push(ending) };
const posted: Began[] = [];
const receiver = createServer((request, response) => {
  const beganMs = Date.now();
  void text(request).then((body) => {
    posted.push(readBegan(beganMs, body));
    response.end();
  });
}).listen(0, "127.0.0.1");
endings.push(() => void receiver.close());
await once(receiver, "listening");
// A command that asked for the time would start a second program first, and that would be measured.
const pipe = join(await temporaryFolder(owner), "began");
execFileSync("mkfifo", [pipe]);
const input = new Socket({ fd: openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK), writable: false });
createInterface({ input }).on("line", (line) => posted.push(readBegan(Date.now(), line)));
endings.push(() => void input.destroy());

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
  for (const ending of endings.reverse()) await ending();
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
  // The first ones, of the configuration itself, come together.
  await sleep(FIRST_MS);
  const sinceMs = Date.now();
  const delays = (): readonly number[] =>
    posted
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
    // A word that overtakes the one before on its node changes nothing, and is no event.
    const change = Promise.resolve(sent[at - names.length]).then(() =>
      client.call.setNodeIntent({ node, intent }, { timeoutMs: PATIENCE_MS }),
    );
    // One that fails is met below, where all that was started is ended.
    change.catch(() => undefined);
    sent.push(change);
  }
  await Promise.all(sent);
  const load = loadAverage();
  const deadlineMs = performance.now() + PATIENCE_MS;
  while (delays().length < events && performance.now() < deadlineMs) await sleep(100);
  client.close();
  for (const member of tier.members) await member.program().kill();
  const found = delays();
  const rowOf = (name: string, some: readonly number[], wanted: number) => {
    const [p50Ms, p99Ms, worstMs] = [0.5, 0.99, 1].map((share) => percentile(some, share));
    return { action: name, events: wanted, missing: wanted - some.length, p50Ms, p99Ms, worstMs, load };
  };
  const first = numbers.rate * numbers.warmup;
  return [
    rowOf(`${action}, just started`, found.slice(0, first), first),
    rowOf(action, found.slice(first), events - first),
  ];
}
