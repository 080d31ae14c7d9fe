/**
 * Speed limits, which only an idle machine can check. Exits with 1 if one is exceeded.
 * Run `npm run build`, then: node --import tsx test/bench/limits.ts
 */
import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../common/config/load.js";
import { parseConfigAsync } from "../../common/config/parse-async.js";
import { Pattern } from "../../common/text/pattern.js";
import { oneLine } from "../../common/text/sanitize.js";
import { formatTable } from "../../common/text/table.js";
import { matchesGlob } from "../../common/redis/glob.js";
import { runPoolChaos } from "../support/pool-chaos.js";

const ADDRS = Array.from({ length: 10_000 }, (_, index) => `10.0.${index >> 8}.${index & 255}:80`);

limitCpu("loading 10,000 nodes", 5_000, () => {
  const nodes = ADDRS.map((addr) => `      - {addr: "${addr}", weight: 5}\n`).join("");
  parseConfigText(`clusters:\n  web:\n    type: http\n    nodes:\n${nodes}`, "/x.yaml", {});
});

limitCpu("passing a text full of mistakes to the parser process", 200, () =>
  assert.rejects(parseConfigAsync('"'.repeat(60_000), "/x.yaml", {}), { code: "CONFIG_INVALID" }),
);

limitCpu("formatting 10,000 rows", 2_000, () => {
  const rows = ADDRS.map((addr) => ["web", addr, "\x1b[32mhealthy\x1b[39m", "serve", "1m"]);
  formatTable(["CLUSTER", "ADDR", "STATE", "INTENT", "SINCE"], rows);
});

limitCpu("sanitizing a million spaces", 1_000, () => oneLine(`${" ".repeat(1_000_000)}x`));

limitCpu("matching patterns that would backtrack", 5_000, () => {
  const text = "a".repeat(1024 * 1024);
  for (const source of [".*(ready|ok).*", "(a+)+$", "(a|aa)+b", "(.*a){9}[^a]", "a.{200}[bc]"]) {
    const pattern = new Pattern(source);
    pattern.test(text);
    pattern.matchEnd(text);
  }
});

limitCpu("matching 1,000 globs with many stars", 2_000, () => {
  for (let count = 0; count < 1_000; count++) matchesGlob("*a".repeat(99), "a".repeat(98));
});

test("a pool is complete again within 3000 ms after a server or an agent is killed", async (t) => {
  const longestMs = Math.round(Math.max(...(await runPoolChaos(t))));

  t.diagnostic(`${longestMs} ms`);
  assert.ok(longestMs <= 3_000);
});

function limitCpu(what: string, limitMs: number, work: () => unknown): void {
  test(`${what} takes less than ${limitMs} ms of CPU time`, async (t) => {
    const before = process.cpuUsage();
    await work();
    const { user, system } = process.cpuUsage(before);
    const usedMs = Math.round((user + system) / 1_000);

    t.diagnostic(`${usedMs} ms`);
    assert.ok(usedMs < limitMs);
  });
}
