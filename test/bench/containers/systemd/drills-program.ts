/** Runs the named systemd drills, or all, and prints a Markdown table. `npm run drills` starts it in the lab's network. */
import { loadavg } from "node:os";
import { join } from "node:path";

import { messageOf } from "../../../../common/errors.js";
import { putFile } from "../../../support/image-archive.js";
import { markdownTable, missedGoals } from "../kubernetes/drill.js";
import type { Result } from "../kubernetes/drill.js";
import { Traffic } from "../kubernetes/traffic.js";
import { CHECKOUT } from "../lab.js";
import type { SystemdDrill } from "./drill.js";
import { HOSTS, on } from "./hosts.js";
import { followLoadBalancerPage, followRedisPage } from "./installation.js";
import type { Installation } from "./installation.js";
import { MAINTENANCE_DRILLS, REMOVAL_DRILLS } from "./maintenance-drills.js";
import { OPERATOR_DRILLS } from "./operator-drills.js";

/** It runs whenever another drill needs an installation. */
const PAGE = { name: "production-page", title: "Commands of the production page", goal: null };
const BALANCER_PAGE = { name: "load-balancer-page", title: "Commands of the load balancer page", goal: null };
const DRILLS = [...MAINTENANCE_DRILLS, ...OPERATOR_DRILLS, ...REMOVAL_DRILLS];
const LOGS = join(CHECKOUT, ".clusterduck/drills/systemd");

const results: Result[] = [];
const notes: string[] = [];

const names = process.argv.slice(2);
if (names.includes("--list"))
  console.log([BALANCER_PAGE, PAGE, ...DRILLS].map(({ name }) => name).join("\n"));
else {
  if (names.length === 0 || names.includes(BALANCER_PAGE.name)) await playBalancerPage();
  // Drills share one installation, with its history, until one of them leaves it unhealthy.
  let installation = await install();
  for (const drill of DRILLS.filter(({ name }) => names.length === 0 || names.includes(name))) {
    if (installation === undefined) installation = await install();
    if (installation === null) break;
    if (!(await play(drill, installation))) installation = undefined;
  }
  console.log(`\n${markdownTable(results)}\n\n${notes.join("\n")}`);
  if (results.some(({ failures }) => failures.length > 0)) process.exitCode = 1;
}

async function playBalancerPage(): Promise<void> {
  console.error(`${BALANCER_PAGE.name} ...`);
  const result = { drill: BALANCER_PAGE, figures: null };
  await followLoadBalancerPage().then(
    (note) => report({ ...result, failures: [] }, note),
    (error: unknown) => report({ ...result, failures: [messageOf(error)] }),
  );
}

/** Null if the page does not work. */
async function install(): Promise<Installation | null | undefined> {
  console.error(`${PAGE.name} ...`);
  try {
    const { installation, note } = await followRedisPage();
    await report({ drill: PAGE, figures: null, failures: [] }, note);
    return installation;
  } catch (error) {
    await report({ drill: PAGE, figures: null, failures: [(error as Error).message] });
    return null;
  }
}

/** Returns whether the installation is healthy afterwards. */
async function play(drill: SystemdDrill, installation: Installation): Promise<boolean> {
  console.error(`${drill.name} ...`);
  const primary = await installation.primary();
  const [replica = "", proxy = ""] = HOSTS.filter((host) => host !== primary);
  installation.proxy = proxy;
  const traffic = new Traffic(installation);
  const errors: string[] = [];
  let note: string | void = undefined;
  try {
    await traffic.untilWriting();
    note = await drill.run({ installation, traffic, primary, replica });
    if (drill.isFinal !== true) await installation.untilHealthy();
    await traffic.untilWriting();
  } catch (error) {
    errors.push((error as Error).message);
  }
  const figures = await traffic.stop();
  await report({ drill, figures, failures: [...errors, ...missedGoals(drill.goal, figures)] }, note);
  return errors.length === 0 && drill.isFinal !== true;
}

async function report(result: Result, note: string | void): Promise<void> {
  const { drill, figures, failures } = result;
  results.push(result);
  if (note) notes.push(`- ${drill.title}: ${note}`);
  const writes =
    figures &&
    `pause ${Math.round(figures.longestPauseMs)} ms, ${figures.refused} refused, ${figures.lost} lost`;
  const outcome = failures.length === 0 ? "passed" : "FAILED";
  console.error(
    `  ${outcome} at load ${loadavg()[0]?.toFixed(1)}: ${[writes, note].filter(Boolean).join(", ")}`,
  );
  if (failures.length === 0) return;
  const folder = join(LOGS, drill.name);
  const journal = "journalctl -q -o short-precise -u 'duck-*' -u redis-server -u haproxy";
  for (const host of HOSTS) putFile(folder, `${host}.log`, await on(host, journal).catch(messageOf));
  putFile(folder, "writes.txt", figures?.timeline.join("\n") ?? "");
  console.error([...failures, `Logs: ${folder}`].join("\n").replaceAll(/^/gm, "  "));
}
