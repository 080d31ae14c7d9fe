import { test } from "node:test";
import type { TestContext, TestOptions } from "node:test";

type Body = (context: TestContext) => void | Promise<void>;
type Definition = [name: string, body: Body] | [name: string, options: TestOptions, body: Body];

/** Whether long tests run. */
export const isAll = process.env["DUCK_TESTS_ALL"] !== undefined;

/** A slow test that runs only with `npm test -- --all`. Faster tests catch most of the same defects. */
export function longTest(...definition: Definition): void {
  const [name, options, body] = definition.length === 2 ? [definition[0], {}, definition[1]] : definition;
  void test(name, isAll ? options : { ...options, skip: "needs --all" }, body);
}

/** For the rows of a table, of which only some run without --all: `quickIf(proxy === "haproxy")(name, body)`. */
export function quickIf(isQuick: boolean): (...definition: Definition) => unknown {
  return isQuick ? test : longTest;
}

/**
 * The number of seeds, rounds or seconds for a test that finds more defects the longer it runs: `usual` in `npm test`
 * and `all` in `npm test -- --all`. An environment variable overrides both (`SEEDS=100000`).
 */
export function effort(
  name: "SEEDS" | "ROUNDS" | "SECONDS",
  amount: { readonly usual: number; readonly all: number },
): number {
  const text = process.env[name] ?? "";
  if (text === "") return isAll ? amount.all : amount.usual;
  if (!/^[1-9]\d*$/.test(text))
    throw new Error(`Cannot use ${name}=${text}: expected a whole number, 1 or more`);
  return Number(text);
}
