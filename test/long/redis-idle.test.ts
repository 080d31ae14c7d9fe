/** What an idle cluster costs, counted in commands and messages so that the result does not depend on the machine. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { commandCounts, numberOf, parseInfo } from "../../common/redis/info-text.js";
import { atEnd } from "../support/at-end.js";
import { temporaryFolder } from "../support/coordinator-program.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { runProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import { until } from "../support/until.js";

const SECONDS = 10;

/** What a process has written, to sockets and files. Messages that leave together count once. */
function sentBy(pid: number): { messages: number; bytes: number } {
  const text = readFileSync(`/proc/${pid}/io`, "utf8");
  return { messages: Number(/syscw: (\d+)/.exec(text)?.[1]), bytes: Number(/wchar: (\d+)/.exec(text)?.[1]) };
}

test("an idle cluster causes few commands and messages, also while clients write", async (t) => {
  const { primary, replica, pids } = await startManagedRedis(t, { every: "1s" });
  const counters = async () => {
    const infos = await Promise.all(
      [primary, replica].map(async (each) => parseInfo(String(await each.call("INFO", "all")))),
    );
    const [agent, coordinator] = [sentBy(pids().agent), sentBy(pids().coordinator)];
    return {
      infoCommands: infos.reduce((sum, info) => sum + commandCounts(info, "info").calls, 0),
      commands: infos.reduce((sum, info) => sum + (numberOf(info, "total_commands_processed") ?? 0), 0),
      redisBytes: infos.reduce((sum, info) => sum + (numberOf(info, "total_net_output_bytes") ?? 0), 0),
      agentMessages: agent.messages,
      agentBytes: agent.bytes,
      coordinatorMessages: coordinator.messages,
      coordinatorBytes: coordinator.bytes,
    };
  };
  // Per second, for both servers together. The programs' messages include their commands.
  const limits = {
    infoCommands: 9,
    commands: 21,
    redisBytes: 28_000,
    agentMessages: 18,
    agentBytes: 1_200,
    coordinatorMessages: 11,
    coordinatorBytes: 450,
  };
  let rates = {};
  const isWithinLimits = async (): Promise<boolean> => {
    const before = await counters();
    for (let second = 0; second < SECONDS; second++) await Promise.all([primary.fill(1), delay(1_000)]);
    const after = await counters();
    rates = Object.fromEntries(
      Object.keys(limits).map((name) => [name, (after[name] - before[name]) / SECONDS]),
    );
    return Object.entries(limits).every(([name, limit]) => rates[name] <= limit);
  };

  // The start, a garbage collection and a stall of the machine rightly cause more.
  await until(isWithinLimits, () => `${JSON.stringify(rates)} is within ${JSON.stringify(limits)}`, 120_000);

  t.diagnostic(JSON.stringify(rates));
  assert.ok(
    Object.values(rates).every((rate) => rate > 0),
    JSON.stringify(rates),
  );
});

/** Makes a program write how many of its timers have fired, whenever it gets SIGURG. */
const COUNT_TIMERS = `
let count = 0;
for (const name of ["setTimeout", "setInterval"]) {
  const original = globalThis[name];
  globalThis[name] = (callback, ...rest) => original((...values) => (count++, callback(...values)), ...rest);
}
process.on("SIGURG", () => require("node:fs").writeFileSync(__filename + process.pid, String(count)));
`;

test("three idle coordinators and their agents send few messages and run few timers", async (t) => {
  const primary = await startRedis();
  atEnd(t, () => primary.stop());
  const replica = await startRedis({ config: { replicaof: primary.addr.replace(":", " ") } });
  atEnd(t, () => replica.stop());
  const folder = temporaryFolder(t);
  const counter = join(folder, "timers.cjs");
  writeFileSync(counter, COUNT_TIMERS);
  const env = { ...process.env, NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ""} --require ${counter}` };
  const yaml =
    "clusters: {cache: {type: redis, failover: auto, health_checks: [{type: info, require_role: primary, every: 1s}]}}";
  const tier = await startCoordinatorTier(t, { yaml, env: () => env });
  await tier.settled();
  const agents = [primary, replica].map(({ addr }, at) => {
    const file = join(folder, `a${at}.yaml`);
    const coordinators = tier.members.map(({ grpc }) => grpc);
    const agent = {
      id: `a${at}`,
      state_dir: `a${at}`,
      coordinators,
      dns: false,
      http: false,
      nodes: [{ cluster: "cache", addr }],
    };
    writeFileSync(file, JSON.stringify({ agent }));
    const program = runProgram("duck-agent", ["-c", file], env);
    atEnd(t, () => program.kill());
    return program;
  });
  await agents[0].event(({ event }) => event === "guard.granted");
  const programs = [...tier.members.map((member) => member.program()), ...agents];
  const counters = async () => {
    const total = { messages: 0, timers: 0 };
    for (const { pid, signal } of programs) {
      writeFileSync(counter + pid, "");
      signal("SIGURG");
      await until(() => readFileSync(counter + pid, "utf8") !== "", "the timers are counted");
      total.timers += Number(readFileSync(counter + pid, "utf8"));
      total.messages += sentBy(pid).messages;
    }
    return total;
  };
  // Per second, for all five programs together.
  const limits = { messages: 90, timers: 95 };
  let rates = { messages: 0, timers: 0 };
  const isWithinLimits = async (): Promise<boolean> => {
    const before = await counters();
    await delay(5_000);
    const after = await counters();
    rates = { messages: (after.messages - before.messages) / 5, timers: (after.timers - before.timers) / 5 };
    return rates.messages <= limits.messages && rates.timers <= limits.timers;
  };

  await until(isWithinLimits, () => `${JSON.stringify(rates)} is within ${JSON.stringify(limits)}`, 120_000);

  t.diagnostic(JSON.stringify(rates));
  assert.ok(rates.messages > 0 && rates.timers > 0, JSON.stringify(rates));
});
