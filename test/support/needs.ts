/** Skips a test that this machine cannot run. Call these functions in a test or a hook, never at module level. */
import { networkInterfaces } from "node:os";

import { findCommand, findProgram, programEnvironment } from "../../scripts/programs/find.mjs";
import type { ProgramName } from "../../scripts/programs/table.mjs";

// A test file or a benchmark that is started without the runner finds the same programs.
process.env["PATH"] = programEnvironment(process.env).PATH;

const found = new Map<ProgramName, string>();

/** Returns the path of a program from scripts/programs/table.mjs, or skips the test. */
export function needProgram(name: ProgramName): string {
  const path = found.get(name) ?? findProgram(name) ?? skipTest(`${name} is not installed`);
  found.set(name, path);
  return path;
}

/** Returns the path of a common tool that `npm test` does not install, or skips the test. */
export function needCommand(name: string): string {
  return findCommand([name]) ?? skipTest(`${name} is not installed`);
}

/** For a test that needs an unknown name or an unreachable address. Elsewhere its packets would leave the machine. */
export function needNamespace(): void {
  if (process.env["DUCK_TESTS_NAMESPACE"] === undefined) skipTest("needs the network namespace of npm test");
}

/** Returns the address besides loopback that the network namespace of `npm test` has, or skips the test. */
export function needNonLoopbackAddress(): string {
  const wanted = "198.19.0.1";
  const isPresent = Object.values(networkInterfaces()).some((list) =>
    list?.some(({ address }) => address === wanted),
  );
  return isPresent ? wanted : skipTest("needs the network namespace of npm test, with its packet filter");
}

/** The runner counts a test that throws this error as skipped. */
export function skipTest(reason: string): never {
  throw Object.assign(new Error(reason), { code: "ERR_TEST_NEEDS" });
}
