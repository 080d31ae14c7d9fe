/** `npm run chaos`. options.ts has the usage, and docs/how-to/testing.md the method. */
import { IS_ISOLATED, rerunIsolated } from "../support/isolated.js";
import { describeSchedule } from "./describe.js";
import { hunt } from "./hunt.js";
import { USAGE, parseOptions } from "./options.js";
import type { ChaosOptions } from "./options.js";
import { Simulators } from "./simulators.js";
import { describeTrafficSchedule } from "./traffic/describe.js";
import { huntTraffic } from "./traffic/hunt.js";

const print = (text: string): void => void process.stdout.write(text);
// A reader such as `head` may stop early.
process.stdout.on("error", () => process.exit(2));

try {
  process.exitCode = await run(parseOptions(process.argv.slice(2)));
} catch (thrown) {
  process.stderr.write(
    `error: ${thrown instanceof Error ? thrown.message : String(thrown)}\nFor the options, run: npm run chaos -- --help\n`,
  );
  process.exitCode = 2;
}

async function run(options: ChaosOptions): Promise<number> {
  const { traffic } = options;
  const describe = (seed: number): readonly string[] =>
    traffic === null
      ? describeSchedule(options.scheduleOf(seed))
      : describeTrafficSchedule(traffic.scheduleOf(seed));
  if (options.mode === "help") print(USAGE);
  if (options.mode === "list")
    for (const seed of options.seeds) print(`seed ${seed}: ${describe(seed).join("\n  ")}\n`);
  if (options.mode !== "play") return 0;
  const simulators = new Simulators();
  if (options.isSimulated)
    return hunt({ ...options, play: (schedule) => simulators.play(schedule), print }).finally(() =>
      simulators.close(),
    );
  if (!IS_ISOLATED) return runIsolated(options);
  if (traffic !== null) {
    const { playTraffic } = await import("./traffic/play.js");
    return huntTraffic({
      ...options,
      ...traffic,
      play: (schedule) => playTraffic(schedule, traffic.checkout),
      print,
    });
  }
  const { playReal } = await import("./real/real-lab.js");
  // Every refused write creates an error, and their stacks would take CPU time from the servers.
  Error.stackTraceLimit = 0;
  return hunt({
    ...options,
    play: (schedule, manager) => playReal(schedule, manager, options.checkout),
    judge: (...histories) => simulators.judge(...histories),
    print,
  }).finally(() => simulators.close());
}

async function runIsolated({ traffic }: ChaosOptions): Promise<number> {
  const { installPrograms } = await import("../../scripts/programs/install.mjs");
  const { needProgram } = await import("../support/needs.js");
  const servers =
    traffic === null
      ? (["redis-server", "valkey-server"] as const)
      : (["haproxy", "nginx", "envoy"] as const);
  const programs = [...servers, "ip", "nft"] as const;
  await installPrograms([...programs]);
  for (const name of programs) needProgram(name);
  return rerunIsolated(traffic === null ? ", or use --simulate" : "");
}
