import { existsSync } from "node:fs";
import { chmod, lchown, mkdir, open, rm, rmdir } from "node:fs/promises";
import { dirname } from "node:path";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { readPem, replaceFile } from "../../common/tls/files.js";
import type { ServiceUser } from "./service-user.js";

type Permissions = {
  readonly mode: number;
  /** What the service user is to the file, if there is such a user: its owner, or in its group. */
  readonly service?: "owns" | "reads" | undefined;
};

/** Writes files and directories, and can take all of it back. Modes are exact, whatever the umask. */
export class HostChanges {
  readonly #user: ServiceUser | null;
  readonly #undos: (() => Promise<void>)[] = [];

  /** @param user Null: the coordinator runs as the current user. */
  constructor(user: ServiceUser | null) {
    this.#user = user;
  }

  /** Creates it with its parents. One that exists keeps its permissions. */
  async directory(path: string, permissions: Permissions): Promise<void> {
    if (existsSync(path)) return;
    await this.directory(dirname(path), { mode: 0o755 });
    await writing(path, async () => {
      await mkdir(path, { mode: permissions.mode });
      this.#undos.push(() => rmdir(path));
      await this.permit(path, permissions);
    });
  }

  /** Fails if the file exists, so that two concurrent setups cannot mix their files. */
  async create(path: string, text: string, permissions: Permissions): Promise<void> {
    await writing(path, async () => {
      const handle = await open(path, "wx", permissions.mode);
      this.#undos.push(() => rm(path, { force: true }));
      try {
        await handle.writeFile(text);
        await handle.sync();
      } finally {
        await handle.close();
      }
      await this.permit(path, permissions);
    });
  }

  /** Replaces the file atomically, or creates it. */
  async replace(path: string, text: string, permissions: Permissions): Promise<void> {
    const before = await readPem(path);
    await replaceFile(path, text, permissions.mode);
    this.#undos.push(() => (before === null ? rm(path) : replaceFile(path, before, permissions.mode)));
    await writing(path, () => this.permit(path, permissions));
  }

  async permit(path: string, { mode, service }: Permissions): Promise<void> {
    await chmod(path, mode);
    if (this.#user !== null && service !== undefined)
      await lchown(path, service === "owns" ? this.#user.uid : -1, this.#user.gid);
  }

  /** Never rejects. A directory stays if it has other content. */
  async undo(): Promise<void> {
    for (const undo of this.#undos.splice(0).reverse()) await undo().catch(() => undefined);
  }
}

async function writing(path: string, write: () => Promise<void>): Promise<void> {
  try {
    await write();
  } catch (cause) {
    if (cause instanceof ClusterduckError) throw cause;
    throw new ClusterduckError("DISK_FAILED", `Cannot write "${path}": ${messageOf(cause)}`, { cause });
  }
}
