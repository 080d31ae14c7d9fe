import { createHash, timingSafeEqual } from "node:crypto";

import type { SentinelConfig } from "../common/config/model.js";
import { readSecretFile } from "../common/system/secret-file.js";

/** Whom clients are when they name nobody. */
const DEFAULT_USER = "default";

/** Who may ask: everybody, or whoever knows a password. */
export class Door {
  readonly #username: string;
  readonly #file: string | null;
  #passwords: readonly string[] = [];

  private constructor({ username, passwordFile }: SentinelConfig) {
    this.#username = username ?? DEFAULT_USER;
    this.#file = passwordFile;
  }

  /** @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID */
  static async open(config: SentinelConfig): Promise<Door> {
    const door = new Door(config);
    await door.#read();
    return door;
  }

  get isOpen(): boolean {
    return this.#file === null;
  }

  /** The file is read each time, so that passwords change without a restart. */
  async admits(password: string, username = DEFAULT_USER): Promise<boolean> {
    // As with Redis, a user without a password may say any.
    if (this.isOpen) return username === this.#username;
    await this.#read().catch(() => undefined);
    const isRight = this.#passwords.filter((each) => isSame(each, password)).length > 0;
    return isRight && username === this.#username;
  }

  async #read(): Promise<void> {
    if (this.#file === null) return;
    const text = await readSecretFile(this.#file, "password_file");
    this.#passwords = text.split(/\r?\n/).filter((line) => line !== "");
  }
}

/** Takes as long for what is nearly right. */
function isSame(left: string, right: string): boolean {
  const [one, other] = [left, right].map((text) => createHash("sha256").update(text).digest());
  return one !== undefined && other !== undefined && timingSafeEqual(one, other);
}
