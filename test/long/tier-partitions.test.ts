/**
 * Five real coordinators, each in its own network namespace, under partitions, packet loss, kills, pauses and a full
 * disk. SEED=7 selects other faults, and SECONDS=600 runs longer. test/endurance/partitions-program.ts runs the same
 * test and prints each fault as it happens.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { namespacesProblem } from "../support/netns.js";
import { runUnderFaults } from "../endurance/run.js";

const SEED = Number(process.env["SEED"] ?? "1");
const SECONDS = Number(process.env["SECONDS"] ?? "60");

const problem = await namespacesProblem();

test(
  "under partitions, kills and a full disk nothing acknowledged is lost, and what clients see is linearizable",
  { skip: problem ?? false },
  async (context) => {
    const faults: string[] = [];
    try {
      const report = await runUnderFaults({
        seed: SEED,
        durationMs: SECONDS * 1_000,
        log: (line) => faults.push(line),
      });

      context.diagnostic(JSON.stringify(report));
      assert.ok(report.acknowledgedWrites > 0);
      assert.ok(report.comparedEntries > 0);
    } catch (thrown) {
      const command = `SEED=${SEED} SECONDS=${SECONDS} node --import tsx test/endurance/partitions-program.ts`;
      throw new Error(`repeat: ${command}\n${faults.join("\n")}`, { cause: thrown });
    }
  },
);
