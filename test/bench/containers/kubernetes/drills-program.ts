/** Runs the named Kubernetes drills, or all, and prints a Markdown table. `npm run drills` starts it in the lab's network. */
import { writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";

import { CHECKOUT } from "../lab.js";
import { ACCESS_DRILLS } from "./access-drills.js";
import { BAD_CHANGE_DRILLS } from "./bad-change-drills.js";
import { forgetPodLogs, resetCluster, retainPodLogs, saveLogs } from "./cluster.js";
import { checkDataset, loadDataset } from "./dataset.js";
import { markdownTable, missedGoals } from "./drill.js";
import type { Drill, MeasuredDrill, Result } from "./drill.js";
import { FAILURE_DRILLS } from "./failure-drills.js";
import { untilHealthy } from "./health.js";
import { HOW_TO_DRILLS } from "./how-to-drill.js";
import { INSTALL_DRILLS, install } from "./install-drills.js";
import { MOVE_DRILL } from "./move-drill.js";
import { PLANNED_DRILLS, RECONFIGURATION_DRILLS } from "./planned-drills.js";
import type { Release } from "./release.js";
import { Traffic } from "./traffic.js";

const DRILLS = [
  ...PLANNED_DRILLS,
  ...FAILURE_DRILLS,
  ...RECONFIGURATION_DRILLS,
  ...BAD_CHANGE_DRILLS,
  ...INSTALL_DRILLS,
  ...ACCESS_DRILLS,
  ...HOW_TO_DRILLS,
  MOVE_DRILL,
];
const LOGS = join(CHECKOUT, ".clusterduck/drills", new Date().toISOString().slice(0, 19).replaceAll(":", ""));

/** Drills share one installation, with its history, until one of them leaves it unhealthy. */
let installed: Release | null = null;

const names = process.argv.slice(2);
if (names.includes("--list")) console.log(DRILLS.map(({ name }) => name).join("\n"));
else await runAll(DRILLS.filter(({ name }) => names.length === 0 || names.includes(name)));

async function runAll(drills: readonly Drill[]): Promise<void> {
  setInterval(retainPodLogs, 1_000).unref();
  const results: Result[] = [];
  for (const drill of drills) {
    const startedMs = performance.now();
    console.error(`${drill.name} ...`);
    forgetPodLogs();
    const result = await run(drill).catch((error: unknown) => ({
      drill,
      figures: null,
      failures: [abandon(error)],
    }));
    results.push(result);
    await report(result, performance.now() - startedMs);
  }
  console.log(`\n${markdownTable(results)}`);
  if (results.some(({ failures }) => failures.length > 0)) process.exitCode = 1;
}

async function run(drill: Drill): Promise<Result> {
  if (drill.goal === null) {
    installed = null;
    await resetCluster();
    return { drill, figures: (await drill.run()) ?? null, failures: [] };
  }
  if (installed === null || drill.install !== undefined) {
    await resetCluster();
    const startedMs = performance.now();
    installed = await (drill.install ?? install)();
    console.error(`  installed in ${Math.round((performance.now() - startedMs) / 1_000)} s`);
    await loadDataset(installed.target());
    await untilHealthy(installed);
  }
  const release = installed;
  if (drill.install !== undefined) installed = null;
  return measure(drill, release);
}

async function measure(drill: MeasuredDrill, release: Release): Promise<Result> {
  await drill.prepare?.(release);
  const traffic = new Traffic(release);
  const failures: string[] = [];
  try {
    await traffic.untilWriting();
    await drill.run(release, traffic);
    await untilHealthy(release);
    await traffic.untilWriting();
    for (const { ip } of await release.pods("redis")) await checkDataset(release.target(ip));
  } catch (error) {
    failures.push(abandon(error));
  }
  const figures = await traffic.stop();
  return { drill, figures, failures: [...failures, ...missedGoals(drill.goal, figures)] };
}

/** Makes the next drill install again, and returns the error's message. */
function abandon(error: unknown): string {
  installed = null;
  return (error as Error).message;
}

async function report({ drill, figures, failures }: Result, durationMs: number): Promise<void> {
  const outcome = `${failures.length === 0 ? "passed" : "FAILED"} in ${Math.round(durationMs / 1_000)} s`;
  const writes =
    figures === null
      ? ""
      : `: pause ${Math.round(figures.longestPauseMs)} ms, ${figures.refused} refused, ${figures.lost} lost`;
  console.error(`  ${outcome} at load ${(loadavg()[0] ?? 0).toFixed(1)}${writes}`);
  if (failures.length === 0) return;
  const folder = join(LOGS, drill.name);
  await saveLogs(folder);
  writeFileSync(join(folder, "writes.txt"), figures?.timeline.join("\n") ?? "");
  console.error([...failures, `Logs: ${folder}`].join("\n").replaceAll(/^/gm, "  "));
}
