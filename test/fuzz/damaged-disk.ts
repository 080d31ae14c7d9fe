/** Starts a coordinator on corrupted files. It must either start or exit with an error and a hint. */
import { cp, readFile, readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { atEnd } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { runDuckctl } from "../support/duckctl.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { Chance } from "./chance.js";
import { mangled } from "./mangle.js";

const START_TIMEOUT_MS = 60_000;
/** Segments end in unread zero padding, which is not worth corrupting. At least this many bytes are candidates. */
const CORRUPTIBLE_BYTES_MIN = 64;

/** Starts the coordinator repeatedly, each time with one corrupted file, and returns the problems found. */
export async function startOnDamagedDisks(
  t: Pick<TestContext, "after">,
  { seed, durationMs }: { readonly seed: number; readonly durationMs: number },
): Promise<{ readonly starts: number; readonly findings: readonly string[] }> {
  const original = await startCoordinatorProgram(t, coordinatorYaml("clusters: {web: {type: http}}"));
  for (let at = 0; at < 20; at++)
    await original.control.addNode({ node: { cluster: "web", addr: `10.0.0.${at}:80` } });
  const snapshot = join(original.folder, "saved.snapshot");
  await runDuckctl(["-s", original.grpc, "snapshot", "save", snapshot]);
  original.program.signal("SIGTERM");
  await original.program.ended;
  const data = join(original.folder, "data");
  const backup = join(original.folder, "kept");
  await cp(data, backup, { recursive: true });
  const findings: string[] = [];
  let running: RunningProgram | null = null;
  atEnd(t, () => running?.kill());
  let starts = 0;
  const deadlineMs = performance.now() + durationMs;
  for (; performance.now() < deadlineMs; starts++) {
    const chance = new Chance(seed + starts);
    await rm(data, { recursive: true });
    await cp(backup, data, { recursive: true });
    const isRestore = chance.oneIn(3);
    const file = isRestore
      ? join(original.folder, "damaged.snapshot")
      : join(data, chance.pick(await filesIn(data)));
    await damage(isRestore ? snapshot : file, file, chance);
    const args = isRestore ? ["snapshot", "restore", "--yes", file] : [];
    running = runProgram("duck-coordinator", [...args, "-c", original.file]);
    const problem = await problemOf(running);
    await running.kill();
    if (problem !== null) findings.push(`disk ${seed + starts}: ${file}: ${problem}`);
  }
  return { starts, findings };
}

async function filesIn(folder: string): Promise<readonly string[]> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  return entries
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name).slice(folder.length + 1));
}

async function damage(from: string, to: string, chance: Chance): Promise<void> {
  const bytes = await readFile(from);
  let end = bytes.length;
  while (end > CORRUPTIBLE_BYTES_MIN && bytes[end - 1] === 0) end--;
  await writeFile(to, Buffer.concat([mangled(bytes.subarray(0, end), chance), bytes.subarray(end)]));
}

/** Null if the program started, succeeded, or failed with an error message that includes a hint. */
async function problemOf(program: RunningProgram): Promise<string | null> {
  const isStarted = program
    .event(({ event }) => event === "coordinator.started")
    .then(
      () => "started" as const,
      () => program.ended,
    );
  const outcome = await Promise.race([
    isStarted,
    program.ended,
    delay(START_TIMEOUT_MS, "hangs" as const, { ref: false }),
  ]);
  const text = program.text();
  if (outcome === "hangs") return `it hangs: ${text}`;
  if (/^ {4}at /m.test(text)) return `it shows its insides: ${text}`;
  if (outcome === "started" || outcome === 0) return null;
  return /^error: /m.test(text) && /^ {2}\S/m.test(text) ? null : `it does not say what helps: ${text}`;
}
