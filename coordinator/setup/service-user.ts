import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { canUseSystemd } from "../../common/daemon/run-with-systemd.js";
import { causedBy } from "../../common/errors.js";
import { packageRoot } from "../../common/package-root.js";

export type ServiceUser = { readonly uid: number; readonly gid: number };

/** As in deploy/systemd/duck-coordinator.service. */
const USER = "clusterduck";

const run = promisify(execFile);

/**
 * Returns the user that the systemd unit runs the coordinator as, and creates it if needed (the Debian package does
 * that, npm does not). Null if there is neither systemd nor such a user.
 * @throws ClusterduckError COMMAND_FAILED
 */
export async function ensureServiceUser(): Promise<ServiceUser | null> {
  const existing = await findServiceUser();
  if (existing !== null || !canUseSystemd()) return existing;
  try {
    await run("systemd-sysusers", [join(packageRoot(), "deploy", "systemd", `${USER}.sysusers`)]);
  } catch (cause) {
    const hint = `Create it, then run this command again: useradd --system --user-group ${USER}`;
    throw causedBy(cause, "COMMAND_FAILED", `Cannot create the user "${USER}"`, hint);
  }
  return findServiceUser();
}

async function findServiceUser(): Promise<ServiceUser | null> {
  try {
    const [, , uid, gid] = (await run("getent", ["passwd", USER])).stdout.split(":");
    return { uid: Number(uid), gid: Number(gid) };
  } catch {
    return null;
  }
}
