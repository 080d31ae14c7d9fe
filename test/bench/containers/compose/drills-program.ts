/** Runs the named Compose drills, or all, and prints a Markdown table. `npm run drills` starts it in the lab's network. */
import { loadavg } from "node:os";
import { join } from "node:path";

import { messageOf } from "../../../../common/errors.js";
import { putFile } from "../../../support/image-archive.js";
import { checkDataset, loadDataset } from "../kubernetes/dataset.js";
import { markdownTable, missedGoals } from "../kubernetes/drill.js";
import type { Result } from "../kubernetes/drill.js";
import { Traffic } from "../kubernetes/traffic.js";
import { CHECKOUT } from "../lab.js";
import { COMPOSE_DRILLS } from "./failure-drills.js";
import type { ComposeDrill } from "./failure-drills.js";
import { runHowTo } from "./how-to-drill.js";
import { compose, removeProjects, startProject } from "./project.js";
import type { Project } from "./project.js";

/** It runs first, so that the other drills use the image that it builds. */
const HOW_TO = { name: "how-to", title: "Build, and commands of the how-to", goal: null };
const DRILLS = [HOW_TO, ...COMPOSE_DRILLS];
const LOGS = join(CHECKOUT, ".clusterduck/drills/compose");

/** Drills share one project, with its history, until one of them leaves it unhealthy. */
let running: Project | null = null;

const names = process.argv.slice(2);
if (names.includes("--list")) console.log(DRILLS.map(({ name }) => name).join("\n"));
else {
  const results: Result[] = [];
  for (const drill of DRILLS.filter(({ name }) => names.length === 0 || names.includes(name))) {
    console.error(`${drill.name} ...`);
    const result = await run(drill).catch((error: unknown) => ({
      drill,
      figures: null,
      failures: [abandon(error)],
    }));
    results.push(result);
    await report(result);
  }
  console.log(`\n${markdownTable(results)}`);
  if (results.some(({ failures }) => failures.length > 0)) process.exitCode = 1;
}

async function run(drill: (typeof DRILLS)[number]): Promise<Result> {
  if (running === null) await removeProjects();
  if (drill.goal === null) {
    await runHowTo();
    return { drill, figures: null, failures: [] };
  }
  if (running === null) {
    running = await startProject();
    await loadDataset(running.target());
    await running.untilHealthy();
  }
  return measure(drill, running);
}

async function measure(drill: ComposeDrill, project: Project): Promise<Result> {
  const traffic = new Traffic(project);
  const failures: string[] = [];
  try {
    await traffic.untilWriting();
    await drill.run({ project, traffic, primary: await project.primary() });
    await project.untilHealthy();
    await traffic.untilWriting();
    for (const { ip } of await project.pods("redis")) await checkDataset(project.target(ip));
  } catch (error) {
    failures.push(abandon(error));
  }
  const figures = await traffic.stop();
  return { drill, figures, failures: [...failures, ...missedGoals(drill.goal, figures)] };
}

/** Makes the next drill start a new project, and returns the error's message. */
function abandon(error: unknown): string {
  running = null;
  return messageOf(error);
}

async function report({ drill, figures, failures }: Result): Promise<void> {
  const writes =
    figures === null ? "" : `: pause ${Math.round(figures.longestPauseMs)} ms, ${figures.lost} lost`;
  console.error(
    `  ${failures.length === 0 ? "passed" : "FAILED"} at load ${loadavg()[0]?.toFixed(1)}${writes}`,
  );
  if (failures.length === 0) return;
  const folder = join(LOGS, drill.name);
  putFile(folder, "containers.log", await compose("logs", "--timestamps").catch(messageOf));
  putFile(folder, "writes.txt", figures?.timeline.join("\n") ?? "");
  console.error([...failures, `Logs: ${folder}`].join("\n").replaceAll(/^/gm, "  "));
}
