import { test } from "node:test";
import type { TestContext } from "node:test";

const isAll = process.env["DUCK_TESTS_ALL"] !== undefined;

/** A test of `npm test -- --all` alone: it takes long, and quicker ones beside it notice most of what it would. */
export function longTest(name: string, run: (context: TestContext) => Promise<void>): void {
  void test(name, { skip: isAll ? false : "needs --all" }, run);
}

/**
 * How much a test tries where more finds more: a little in `npm test`, much in `npm test -- --all`, and what the
 * environment says when it says so (`SEEDS=100000`).
 */
export function effort(
  name: "SEEDS" | "ROUNDS" | "SECONDS",
  amount: { readonly usual: number; readonly all: number },
): number {
  return Number(process.env[name] ?? (isAll ? amount.all : amount.usual));
}
