/** Controls the running lab from a drill. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const CHECKOUT = fileURLToPath(new URL("../../..", import.meta.url));
export const LAB_SCRIPT = join(CHECKOUT, "test/bench/containers/lab/lab.sh");

const COMMAND_TIMEOUT_MS = 20 * 60_000;

type CommandOptions = { readonly cwd?: string; readonly input?: string };

/** Runs a command on the control host and returns its stdout. @throws Error with its output if it fails. */
export function inLab(command: readonly string[], options: CommandOptions = {}): Promise<string> {
  return lab(["run", ...command], options);
}

/** Runs a command of lab.sh. */
export function lab(
  args: readonly string[],
  { cwd = CHECKOUT, input = "" }: CommandOptions = {},
): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { cwd, timeout: COMMAND_TIMEOUT_MS, maxBuffer: Infinity };
    const child = execFile(
      LAB_SCRIPT,
      [labVariable("DUCK_LAB_ENGINE"), ...args],
      options,
      (error, stdout, stderr) => {
        if (error === null) resolve(stdout);
        else reject(new Error(`Failed: ${args.join(" ")}\n${stdout}${stderr}`.trim()));
      },
    );
    // A command may exit without reading its input.
    child.stdin?.on("error", () => undefined).end(input);
  });
}

/** The folder that both the drill and the lab's hosts can write. It is removed with the lab. */
export function labFolder(): string {
  return labVariable("DUCK_LAB_FOLDER");
}

function labVariable(name: string): string {
  const value = process.env[name];
  if (value === undefined) throw new Error("Drills run only inside the lab. Use `npm run drills`");
  return value;
}
