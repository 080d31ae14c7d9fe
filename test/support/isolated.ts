/** Runs a program in namespaces of its own: no packet can leave them, and nothing outlives them. */
import { spawnSync } from "node:child_process";

const ISOLATED = "DUCK_CHAOS_ISOLATED";
/** The shell is process 1 in the namespaces, so its end takes all servers with it. */
const ISOLATE = ["--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c"];
/** The private /run holds the hosts' namespaces and data, so that an interrupted run leaves no files. */
const PREPARE = `mount -t tmpfs tmpfs /run && mkdir /run/data && ip link set lo up || exit 2
DUCK_TESTS_DATA=/run/data TMPDIR=/run/data "$@"; exit $?`;

export const IS_ISOLATED = process.env[ISOLATED] !== undefined;

/**
 * Runs this program again with `IS_ISOLATED` set, and returns its exit code.
 * @param alternative Ends the error message if the namespaces cannot be created.
 */
export function rerunIsolated(alternative = ""): number {
  const unshare = [...(process.getuid?.() === 0 ? [] : ["--map-root-user"]), ...ISOLATE];
  const trial = spawnSync("unshare", [...unshare, "true"], { encoding: "utf8" });
  if (trial.status !== 0)
    throw new Error(
      `Cannot create namespaces: ${trial.error?.message ?? trial.stderr.trim()}. Run as root on Linux, or allow user namespaces${alternative}`,
    );
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const env = { ...process.env, [ISOLATED]: "1" };
  // The kernel kills unshare when this process ends, for whatever reason.
  const args = ["--pdeathsig", "KILL", "unshare", ...unshare, PREPARE, "sh", ...command];
  return spawnSync("setpriv", args, { stdio: "inherit", env }).status ?? 2;
}
