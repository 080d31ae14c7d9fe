/**
 * Replaces `node:test` in compiled tests, so that several files can share a process. What a file registers while it
 * loads is put into a suite of its own, which limits its hooks to its own tests.
 */
import * as real from "node:test";
import { inspect } from "node:util";

import { sendEvent } from "./events.mjs";

export { mock } from "node:test";

/** Tests may mock the global functions. */
const nextTurn = setImmediate;
const startTimer = setTimeout;

/** The registrations of the file that is loading. @type {(() => unknown)[] | null} */
let pending = null;
/** The reason to skip the tests that are being registered. @type {string | null} */
let skip = null;

export const test = withVariants(real.test, (name) => real.test(name, { skip: skip ?? false }));
export const it = test;
export const describe = withVariants(real.describe, (...args) => args.at(-1)());
export const before = deferred(real.before);
export const after = deferred(real.after);
export const beforeEach = deferred(real.beforeEach);
export const afterEach = deferred(real.afterEach);
// oxlint-disable-next-line import/no-default-export -- as in node:test
export default test;

/** @param {readonly { name: string, load: () => Promise<unknown>, skip: string | null }[]} files */
export async function runFiles(files) {
  const loaded = [];
  for (const file of files) {
    pending = [];
    try {
      await file.load();
      if (pending.length === 0) throw new Error("The file has no tests.");
    } catch (thrown) {
      pending = [
        () =>
          real.test("the file loads", () => {
            throw thrown;
          }),
      ];
    }
    loaded.push({ file, registrations: pending });
  }
  pending = null;
  // node:test reports these only when the process ends by itself.
  for (const event of ["uncaughtExceptionMonitor", "unhandledRejection"])
    process.on(
      event,
      (error) => error?.code === "ERR_TEST_NEEDS" || sendEvent({ kind: "uncaught", detail: inspect(error) }),
    );
  let unfinished = loaded.length;
  // With nothing left to run, Node 24 waits forever for a pending test. Earlier versions cancel it and exit.
  process.once("beforeExit", () => {
    if (unfinished > 0) startTimer(() => process.exit(1), 5_000).unref();
  });
  for (const { file, registrations } of loaded) {
    void real.describe(file.name, () => {
      real.beforeEach(async ({ name }) => {
        // Lets the reporter send the previous result, which synchronous tests would hold back.
        await new Promise((resolve) => nextTurn(resolve));
        sendEvent({ kind: "started", file: file.name, name, atMs: Date.now() });
      });
      ({ skip } = file);
      for (const register of registrations) register();
      skip = null;
      real.after(() => void unfinished--);
    });
  }
}

/** @typedef {(...args: any[]) => unknown} Register */

/** @param {Register} register @param {Register} [ifSkipped] @returns {Register} */
function deferred(register, ifSkipped = () => undefined) {
  return (...args) => {
    const call = () => (skip === null ? register : ifSkipped)(...args);
    return pending === null ? call() : void pending.push(call);
  };
}

/** @param {Register & { skip: Register, todo: Register }} register @param {Register} ifSkipped */
function withVariants(register, ifSkipped) {
  return Object.assign(deferred(register, ifSkipped), {
    skip: deferred(register.skip),
    todo: deferred(register.todo),
    only: () => {
      throw new Error(
        "npm test does not support .only, which would hide other tests. Name the file instead.",
      );
    },
  });
}
