/**
 * Fuzzes every network listener with nearly valid messages, then starts the programs on damaged files.
 * Run `npm run build`, then: node --import tsx test/bench/fuzz.ts [--seconds 600] [--seed 1] [--only agents]
 * Each finding lists the seeds of the preceding conversations; `--only NAME --seed FIRST` replays them. `--only disks`
 * runs only the starts on damaged files. Needs redis-server and openssl.
 */
import { parseArgs } from "node:util";
import { startOnDamagedDisks } from "../fuzz/damaged-disk.js";
import { fuzz } from "../fuzz/fuzz.js";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "600" },
    seed: { type: "string", default: "1" },
    only: { type: "string", multiple: true, default: [] },
  },
});
/** The starts on damaged files run for `--seconds` divided by this. */
const DISKS_TIME_DIVISOR = 10;

const cleanups: (() => unknown)[] = [];
const cleanUp = async (): Promise<void> => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
};
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => void cleanUp().then(() => process.exit(1)));

try {
  const t = { after: (cleanup: unknown) => void cleanups.push(cleanup as () => unknown) };
  const seed = Number(values.seed);
  const durationMs = Number(values.seconds) * 1_000;
  const onProgress = (line: string): void =>
    void process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${line}\n`);
  const counts: string[] = [];
  const findings: string[] = [];
  if (values.only.join() !== "disks") {
    const result = await fuzz(t, {
      seed,
      durationMs,
      only: values.only,
      checksSpeed: true,
      onProgress,
    });
    counts.push(...[...result.conversations].map(([name, count]) => `${name} ${count}`));
    findings.push(...result.findings);
  }
  if (values.only.length === 0 || values.only.includes("disks")) {
    const result = await startOnDamagedDisks(t, { seed, durationMs: durationMs / DISKS_TIME_DIVISOR });
    counts.push(`disks ${result.starts}`);
    findings.push(...result.findings);
  }
  for (const finding of findings) process.stdout.write(`${finding}\n`);
  process.stdout.write(`${counts.join(", ")}; ${findings.length} findings\n`);
  process.exitCode = findings.length === 0 ? 0 : 1;
} finally {
  await cleanUp();
}
