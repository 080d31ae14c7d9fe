/** `npm run drills`: starts a lab for each engine, runs the engine's drills in its network, and removes the lab. */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { CACHE, programEnvironment } from "../../../scripts/programs/find.mjs";
import { installPrograms } from "../../../scripts/programs/install.mjs";
import { buildImages } from "./images.js";
import { CHECKOUT, LAB_SCRIPT } from "./lab.js";
import { TOOLS, downloadBaseSystem, installTools } from "./tools.js";

const USAGE = `Usage: npm run drills -- [kubernetes|compose|systemd] [NAME...] [--keep] [--list]
       npm run drills -- clients [NAME...] [--rounds 5] [--jobs 4] [--list]
  --keep  Leave the lab running. The next run reuses it, with new images
  --jobs  The number of trials that run at the same time
  --list  Print the names of the drills`;
const ENGINES = ["kubernetes", "compose", "systemd"];
const IMAGES = join(CACHE, "lab-images");

/** Without names, all drills of the engine run. */
type Suite = { readonly engine: string; readonly names: readonly string[] };

const interruption = new AbortController();

try {
  await main();
} catch (error) {
  console.error(interruption.signal.aborted ? "Interrupted" : `error: ${(error as Error).message}`);
  process.exitCode = interruption.signal.aborted ? 130 : 2;
}

async function main(): Promise<void> {
  const [first, ...rest] = process.argv.slice(2);
  if (first === "clients" && !rest.includes("--help"))
    process.exit(await (await import("../clients/drill.js")).runClientDrill(rest));
  const flag = { type: "boolean", default: false } as const;
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { keep: flag, list: flag, help: flag },
  });
  if (values.help) return console.log(USAGE);
  const suites = selectSuites(positionals);
  if (values.list)
    return console.log(suites.map(({ engine }) => `${engine}: ${drillsOf(engine).join(" ")}`).join("\n"));

  Object.assign(process.env, programEnvironment(process.env), { DUCK_LAB_TOOLS: TOOLS });
  for (const { engine } of suites)
    if (spawnSync(LAB_SCRIPT, [engine, "check"], { stdio: "inherit" }).status !== 0) process.exit(2);
  await prepare(suites.map(({ engine }) => engine));

  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => interruption.abort());
  for (const suite of suites) {
    try {
      if (!(await runSuite(suite))) process.exitCode = 1;
    } finally {
      if (values.keep) console.error(`The lab is kept. To remove it: ${LAB_SCRIPT} ${suite.engine} down`);
      else if (!(await succeeds([suite.engine, "down"]))) process.exitCode = 2;
    }
  }
}

/** Downloads what these engines need, and builds what they install. */
async function prepare(engines: readonly string[]): Promise<void> {
  if (engines.includes("systemd")) {
    await installPrograms(["mmdebstrap", "ip"]);
    execFileSync(LAB_SCRIPT, ["systemd", "image"], { stdio: "inherit" });
    console.error("Building the Debian package ...");
    execFileSync(process.execPath, ["--import", "tsx", "scripts/package/program.ts"], { cwd: CHECKOUT });
  }
  if (engines.every((engine) => engine === "systemd")) return;
  await installTools();
  if (engines.includes("compose")) await downloadBaseSystem();
  console.error("Building the images ...");
  mkdirSync(IMAGES, { recursive: true });
  await buildImages(IMAGES);
}

function selectSuites(words: readonly string[]): readonly Suite[] {
  const named = ENGINES.filter((engine) => words.includes(engine));
  const engines = named.length > 0 ? named : ENGINES;
  const names = words.filter((word) => !ENGINES.includes(word));
  if (names.length === 0) return engines.map((engine) => ({ engine, names }));
  const offers = engines.map((engine) => ({ engine, drills: drillsOf(engine) }));
  const known = offers.flatMap(({ drills }) => drills);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new Error(`Unknown drill "${unknown}". The drills are ${known.join(", ")}`);
  return offers
    .map(({ engine, drills }) => ({ engine, names: names.filter((name) => drills.includes(name)) }))
    .filter((suite) => suite.names.length > 0);
}

function drillsOf(engine: string): readonly string[] {
  return execFileSync(process.execPath, [...programOf(engine), "--list"], { encoding: "utf8" })
    .trim()
    .split("\n");
}

function programOf(engine: string): readonly string[] {
  return ["--import", "tsx", join(CHECKOUT, "test/bench/containers", engine, "drills-program.ts")];
}

/** Returns whether every drill met its goal. */
async function runSuite({ engine, names }: Suite): Promise<boolean> {
  const step = (...args: string[]): Promise<boolean> => succeeds([engine, ...args], interruption.signal);
  if (!(await step("running"))) {
    console.error(`Starting the ${engine} lab ...`);
    if (!((await step("down")) && (await step("up")))) {
      await step("logs");
      throw new Error(`Cannot start the ${engine} lab on this machine`);
    }
  }
  if (!(await step("load", engine === "systemd" ? join(CHECKOUT, "package") : IMAGES)))
    throw new Error("Cannot load the images");
  return step("connect", process.execPath, ...programOf(engine), ...names);
}

/** Runs lab.sh in its own process group, so that a second Ctrl-C cannot interrupt the cleanup. */
async function succeeds(args: readonly string[], signal?: AbortSignal): Promise<boolean> {
  signal?.throwIfAborted();
  const child = spawn(LAB_SCRIPT, args, { stdio: ["ignore", "inherit", "inherit"], detached: true });
  const stop = (): void => {
    if (child.pid !== undefined) process.kill(-child.pid, "SIGTERM");
  };
  signal?.addEventListener("abort", stop);
  await once(child, "exit");
  signal?.removeEventListener("abort", stop);
  signal?.throwIfAborted();
  return child.exitCode === 0;
}
