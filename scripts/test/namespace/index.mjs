/** Finds out how well this machine can isolate tests, and builds the command that does it. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

import { programEnvironment } from "../../programs/index.mjs";

/**
 * @typedef {object} Isolation
 * @property {readonly string[]} prefix Runs a command in a new namespace. Empty if none can be created.
 * @property {string | null} problem What is missing for full isolation, and why.
 */

const INSIDE = fileURLToPath(new URL("inside.mjs", import.meta.url));

/** @returns {Isolation} */
export function findIsolation() {
  const env = programEnvironment(process.env);
  // The user ID stays the same, because servers and tests behave differently for root.
  const user = process.getuid?.() === 0 ? [] : ["--map-current-user", "--keep-caps"];
  /** @param {"watched" | "closed"} mode */
  const attempt = (mode) => {
    const args = [...user, "--net", "--mount", process.execPath, INSIDE, mode];
    const { status, error, stderr } = spawnSync("unshare", [...args, "true"], {
      env,
      encoding: "utf8",
      stdio: ["ignore", "ignore", "pipe", "pipe"],
    });
    return { prefix: ["unshare", ...args], cause: status === 0 ? null : (error?.message ?? stderr.trim()) };
  };
  const watched = attempt("watched");
  if (watched.cause === null) return { prefix: watched.prefix, problem: null };
  const { prefix, cause } = attempt("closed");
  if (cause !== null)
    return { prefix: [], problem: `cannot create a network namespace for the tests: ${cause}` };
  return {
    prefix,
    problem: `cannot detect tests that try to leave their network namespace: ${watched.cause}`,
  };
}
