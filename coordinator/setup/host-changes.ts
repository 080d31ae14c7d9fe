import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { chmod, lchown, mkdir, open, rm, rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { canUseSystemd } from "../../common/daemon/systemd/run-with-systemd.js";
import { ClusterduckError, causedBy } from "../../common/errors.js";
import { packageRoot } from "../../common/package-root.js";
import { readPem, replaceFile } from "../../common/tls/files.js";

type Permissions = {
  readonly mode: number;
  /** Makes the service user, if there is one, the file's owner (`owns`) or sets only its group (`reads`). */
  readonly service?: "owns" | "reads" | undefined;
};

/** Creates files and directories, and can undo all of it. Modes are exact, regardless of the umask. */
export class HostChanges {
  readonly #user: ServiceUser | null;
  readonly #undos: (() => Promise<void>)[] = [];

  /** @param user Null if the coordinator runs as the current user. */
  constructor(user: ServiceUser | null) {
    this.#user = user;
  }

  /** Creates the directory and its parents. An existing directory keeps its permissions. */
  async ensureDirectory(path: string, permissions: Permissions): Promise<void> {
    if (existsSync(path)) return;
    await this.ensureDirectory(dirname(path), { mode: 0o755 });
    await wrapWriteErrors(path, async () => {
      await mkdir(path, { mode: permissions.mode });
      this.#undos.push(() => rmdir(path));
      await this.setPermissions(path, permissions);
    });
  }

  /** Fails if the file exists, so that two concurrent setups cannot mix their files. */
  async create(path: string, text: string, permissions: Permissions): Promise<void> {
    await wrapWriteErrors(path, async () => {
      const handle = await open(path, "wx", permissions.mode);
      this.#undos.push(() => rm(path, { force: true }));
      try {
        await handle.writeFile(text);
        await handle.sync();
      } finally {
        await handle.close();
      }
      await this.setPermissions(path, permissions);
    });
  }

  /** Replaces the file atomically, or creates it. */
  async replace(path: string, text: string, permissions: Permissions): Promise<void> {
    const before = await readPem(path);
    await replaceFile(path, text, permissions.mode);
    this.#undos.push(() => (before === null ? rm(path) : replaceFile(path, before, permissions.mode)));
    await wrapWriteErrors(path, () => this.setPermissions(path, permissions));
  }

  async setPermissions(path: string, { mode, service }: Permissions): Promise<void> {
    await chmod(path, mode);
    if (this.#user !== null && service !== undefined)
      await lchown(path, service === "owns" ? this.#user.uid : -1, this.#user.gid);
  }

  /** Never rejects. A directory stays if it has other content. */
  async undo(): Promise<void> {
    for (const undo of this.#undos.splice(0).reverse()) await undo().catch(() => undefined);
  }
}

async function wrapWriteErrors(path: string, write: () => Promise<void>): Promise<void> {
  try {
    await write();
  } catch (cause) {
    if (cause instanceof ClusterduckError) throw cause;
    throw causedBy(cause, "DISK_FAILED", `Cannot write "${path}"`);
  }
}

type ServiceUser = { readonly uid: number; readonly gid: number };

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
