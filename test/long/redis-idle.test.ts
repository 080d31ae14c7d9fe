/** What an idle cluster costs, counted in commands and messages so that the result does not depend on the machine. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { commandCounts, numberOf, parseInfo } from "../../common/redis/info-text.js";
import { startManagedRedis } from "../support/managed-redis.js";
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
    infoCommands: 12,
    commands: 24,
    redisBytes: 35_000,
    agentMessages: 25,
    agentBytes: 1_500,
    coordinatorMessages: 12,
    coordinatorBytes: 500,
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
