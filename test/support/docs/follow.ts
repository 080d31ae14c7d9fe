/** Runs the commands on a documentation page and compares their output with the page. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { needProgram } from "../needs.js";
import { until } from "../until.js";
import type { FencedBlock } from "./markdown.js";
import { mismatch } from "./output.js";
import { stepsOf } from "./steps.js";
import type { PageStep } from "./steps.js";
import type { RunningCommand } from "./terminal.js";
import { Workbench } from "./workbench.js";

type Run = Extract<PageStep, { readonly kind: "run" }>;

/** Lets a test act before and after a command of the second terminal. `portOf` translates the page's ports. */
type AroundCommand = (
  command: string,
  run: () => Promise<void>,
  portOf: (documented: number) => number,
) => Promise<void>;

const STEP_TIMEOUT_MS = 60_000;
/** Above this CPU pressure, observers abstain and the output differs from the page, so the step timeout is paused. */
const OVERLOADED_PERCENT = 50;
const LONGEST_STEP_MS = 300_000;
/** The pause between attempts grows, because each attempt starts a program. */
const RETRY_MS = { min: 500, max: 2_000 };
/** The exit code of duckctl when no coordinator responds. */
const UNREACHABLE = 4;

/** The demo that `npm start` runs is ready when it prints how to stop it. */
const EXAMPLE: Run = {
  kind: "run",
  command: "npm start",
  exitCode: 0,
  output: ["...", "Press Ctrl-C to stop the demo.", "..."],
  isInFirstTerminal: true,
  lineNumber: 0,
};

/** The commands and settings that need each program. The demo and the agent start servers themselves. */
const PROGRAM_USES = [
  ["redis-server", /^npm start\b|\bredis-(server|cli) |duck-agent run .*\bredis\b|\bstart: redis\b/],
  ["haproxy", /^npm start\b|\bhaproxy -/],
  ["nginx", /\bnginx -/],
  ["envoy", /\benvoy -/],
  ["etcd", /\betcd -/],
  ["redis-py", /^python /],
  ["curl", /\bcurl /],
  ["dig", /\bdig /],
  ["openssl", /\bopenssl /],
] as const;

const SKIPPED = /^npm (test|run )/;
const STARTS_COORDINATOR =
  /^npm start\b|duck-coordinator( --dev| -d| -c)|duck-coordinator (run|init|status|validate)/;
/** The `tls`, `secrets` and `contexts` commands work on local files and need no coordinator. */
const NEEDS_COORDINATOR = /\bduckctl (?!tls |secrets |contexts )|:8484\b/;
/** Read-only commands. They are retried, because the documented state may take a moment to appear. */
const READ_COMMANDS =
  /^(npx )?(duckctl|duck-coordinator (status|log)|duck-agent (status|log)|curl|dig|redis-cli -p \d+ SENTINEL get-master-addr-by-name|cat|grep|head|tail|ls)\b/;
const WRITE_COMMANDS =
  /^(npx )?duck\S* .*(?<!-|checks )\b(add|remove|rm|enable|disable|drain|undrain|maintenance|promote|apply|revert|edit|save|run|insert-node|delete-node)\b/;

/**
 * Runs a page's steps in order, in a separate clone. If the page queries a coordinator before it starts one, the `npm
 * start` demo is started first.
 */
export async function followPage(
  t: TestContext,
  blocks: readonly FencedBlock[],
  page: string,
  around: AroundCommand = (_command, runCommand) => runCommand(),
): Promise<void> {
  const steps = blocks.flatMap((block) => stepsOf(block));
  const commands = steps.flatMap((step) => (step.kind === "run" ? [step.command] : []));
  const firstUse =
    commands.find((text) => NEEDS_COORDINATOR.test(text) || STARTS_COORDINATOR.test(text)) ?? "";
  const needsExample = NEEDS_COORDINATOR.test(firstUse) && !STARTS_COORDINATOR.test(firstUse);
  const files = steps.flatMap((step) => (step.kind === "write" ? [step.text] : []));
  for (const text of [...(needsExample ? [EXAMPLE.command] : []), ...commands, ...files])
    needProgramsOf(text);
  const bench = await Workbench.open();
  t.after(() => bench.close());
  const portOf = (port: number): number => Number(bench.localise(String(port)));
  let foreground: RunningCommand | null = null;
  if (needsExample) foreground = await start(bench, EXAMPLE, page);
  for (const step of steps) {
    if (step.kind === "write") bench.write(step.path, step.text);
    else if (step.kind === "interrupt") {
      const running: RunningCommand | null = foreground;
      assert.ok(running !== null, `${page}:${step.lineNumber}: nothing runs in the first terminal`);
      bench.first.interrupt();
      const describe = (): string => `${page}:${step.lineNumber}: it did not end\n${running.output()}`;
      await until(running.finished, describe, STEP_TIMEOUT_MS);
      foreground = null;
    } else if (!SKIPPED.test(step.command)) {
      if (step.isInFirstTerminal) foreground = await start(bench, step, page);
      else await around(step.command, run.bind(null, bench, step, page, foreground), portOf);
    }
  }
}

function needProgramsOf(text: string): void {
  for (const [name, pattern] of PROGRAM_USES) if (pattern.test(text)) needProgram(name);
}

/** Starts a foreground command, and waits until it prints the documented output or exits with the expected code. */
async function start(bench: Workbench, step: Run, page: string): Promise<RunningCommand> {
  const isExample = step.command.trim() === EXAMPLE.command;
  const expected = isExample ? EXAMPLE.output : step.output;
  const running = bench.first.type(bench.localise(step.command));
  const describe = (): string =>
    failure(step, page, mismatch(expected, bench.generalise(running.output())) ?? "");
  const isReady = (): true | null => {
    const ended = running.finished();
    if (ended !== null) {
      assert.equal(ended.exitCode, step.exitCode, failure(step, page, ended.output));
      return true;
    }
    return expected.length > 0 && mismatch([...expected, "..."], bench.generalise(running.output())) === null
      ? true
      : null;
  };
  await until(isReady, describe, STEP_TIMEOUT_MS);
  return running;
}

async function run(
  bench: Workbench,
  step: Run,
  page: string,
  foreground: RunningCommand | null,
): Promise<void> {
  const startedAtMs = performance.now();
  let remainingMs = STEP_TIMEOUT_MS;
  for (;;) {
    const attemptAtMs = performance.now();
    const running = bench.second.type(bench.localise(step.command));
    const { exitCode, output } = await until(
      running.finished,
      () => failure(step, page, `it did not end\n${running.output()}`),
      STEP_TIMEOUT_MS,
    );
    const problem =
      exitCode !== step.exitCode
        ? `exit code ${exitCode}, expected ${step.exitCode}\n${output}`
        : step.output.length === 0
          ? null
          : mismatch(step.output, bench.generalise(output));
    if (problem === null) return;
    const ended = exitCode === UNREACHABLE ? foreground?.finished() : null;
    if (ended)
      assert.fail(failure(step, page, `${problem}\nThe first terminal has exited:\n${ended.output}`));
    const isReadOnly = READ_COMMANDS.test(step.command) && !WRITE_COMMANDS.test(step.command);
    const isTimedOut = remainingMs <= 0 || attemptAtMs - startedAtMs > LONGEST_STEP_MS;
    if (!isReadOnly || isTimedOut) assert.fail(failure(step, page, problem));
    await delay(Math.min(RETRY_MS.max, RETRY_MS.min + (attemptAtMs - startedAtMs) / 2));
    if (!isOverloaded()) remainingMs -= performance.now() - attemptAtMs;
  }
}

/** Uses the kernel's CPU pressure: the share of the last ten seconds in which a task waited for a CPU. */
function isOverloaded(): boolean {
  try {
    const share = /^some avg10=([\d.]+)/.exec(readFileSync("/proc/pressure/cpu", "utf8"))?.[1];
    return Number(share ?? 0) > OVERLOADED_PERCENT;
  } catch {
    return false;
  }
}

function failure(step: Run, page: string, problem: string): string {
  return `${page}:${step.lineNumber}: $ ${step.command}\n${problem}`;
}
