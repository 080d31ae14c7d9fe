import { test } from "node:test";
import type { TestContext } from "node:test";

const isAll = process.env["DUCK_TESTS_ALL"] !== undefined;

/** A slow test that runs only with `npm test -- --all`. Faster tests catch most of the same defects. */
export function longTest(name: string, run: (context: TestContext) => Promise<void>): void {
  void test(name, { skip: isAll ? false : "needs --all" }, run);
}

/**
 * The number of seeds, rounds or seconds for a test that finds more defects the longer it runs: `usual` in `npm test`
 * and `all` in `npm test -- --all`. An environment variable overrides both (`SEEDS=100000`).
 */
export function effort(
  name: "SEEDS" | "ROUNDS" | "SECONDS",
  amount: { readonly usual: number; readonly all: number },
): number {
  return Number(process.env[name] ?? (isAll ? amount.all : amount.usual));
}
