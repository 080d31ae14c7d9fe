import { spawn } from "node:child_process";

import { programEnvironment } from "./find.mjs";

const REPORTED_LINES = 8;

/**
 * Runs an installer. Installers run concurrently, so the output is kept for the error message.
 * @param {string} command
 * @param {readonly string[]} args
 * @param {{ signal?: AbortSignal, env?: NodeJS.ProcessEnv }} options
 * @returns {Promise<void>}
 */
export function run(command, args, { signal, env } = {}) {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      env: programEnvironment({ ...process.env, ...env }),
      stdio: ["ignore", "pipe", "pipe"],
      killSignal: "SIGKILL",
      signal,
    });
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
    child.on("error", (error) => {
      // The installer's own children may keep the pipes open.
      for (const stream of [child.stdout, child.stderr]) stream.destroy();
      reject(signal?.aborted ? new Error(`${command} timed out`) : error);
    });
    child.on("close", (status) => {
      if (status === 0) return resolve();
      reject(
        new Error([`${command} failed`, ...output.trim().split("\n").slice(-REPORTED_LINES)].join("\n  ")),
      );
    });
  });
}
