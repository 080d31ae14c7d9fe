/** Which skipped tests are acceptable, and how they are listed. */

/** @typedef {import("./events.mjs").Outcome} Outcome */

/** The reason that test/support/effort.ts gives for a long test. */
export const NEEDS_ALL = "needs --all";

/** The other reasons that CI accepts: the test does not apply, whatever is installed. */
const ALLOWED_IN_CI = ["with etcd one coordinator suffices to lead"];

/**
 * Turns a skip that CI does not accept into a failure.
 * @param {Outcome} outcome @param {{ isCi: boolean, hasLongTests: boolean }} options @returns {Outcome}
 */
export function judgeSkip(outcome, { isCi, hasLongTests }) {
  const isAllowed = outcome.detail === NEEDS_ALL ? !hasLongTests : ALLOWED_IN_CI.includes(outcome.detail);
  if (outcome.kind !== "skipped" || !isCi || isAllowed) return outcome;
  return {
    ...outcome,
    kind: "failed",
    detail: `CI must run this test, but it was skipped: ${outcome.detail}`,
  };
}

/** The skipped tests by reason. Long tests are only counted. @param {readonly Outcome[]} outcomes */
export function skipList(outcomes) {
  const skipped = outcomes.filter(({ kind }) => kind === "skipped");
  const sections = [...new Set(skipped.map(({ detail }) => detail))].sort().map((reason) => {
    const lines = skipped
      .filter(({ detail }) => detail === reason)
      .map(({ file, title }) => `  ${file}: ${title}\n`);
    if (reason === NEEDS_ALL)
      return `\nSkipped (${lines.length}): long tests, which run with npm test -- --all\n`;
    return `\nSkipped (${lines.length}): ${reason}\n${lines.sort().join("")}`;
  });
  return sections.join("");
}
