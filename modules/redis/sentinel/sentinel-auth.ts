import { isSameSecret } from "../../../common/auth/same-secret.js";
import type { SentinelConfig } from "../../../common/config/schema/modules/sentinel.js";
import { readSecretFile } from "../../../common/system/secret-file.js";

/** The user for AUTH without a username. */
const DEFAULT_USER = "default";

/** Checks the passwords of Sentinel clients. Without a password file, no authentication is required. */
export class SentinelAuth {
  readonly username: string;
  readonly #file: string | null;
  #passwords: readonly string[] = [];
  /** Concurrent logins share one read, because each takes a file descriptor. */
  #reloading: Promise<unknown> | null = null;

  private constructor({ username, passwordFile }: SentinelConfig) {
    this.username = username ?? DEFAULT_USER;
    this.#file = passwordFile;
  }

  /** @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID */
  static async open(config: SentinelConfig): Promise<SentinelAuth> {
    const auth = new SentinelAuth(config);
    await auth.#loadPasswords();
    return auth;
  }

  get isDisabled(): boolean {
    return this.#file === null;
  }

  /** Checks the credentials. Rereads the password file each time, so that passwords change without a restart. */
  async verify(password: string, username = DEFAULT_USER): Promise<boolean> {
    // As in Redis, a `nopass` user accepts any password.
    if (this.isDisabled) return username === this.username;
    await (this.#reloading ??= this.#loadPasswords()
      .catch(() => undefined)
      .finally(() => (this.#reloading = null)));
    const isValid = this.#passwords.filter((each) => isSameSecret(each, password)).length > 0;
    return isValid && username === this.username;
  }

  async #loadPasswords(): Promise<void> {
    if (this.#file === null) return;
    const text = await readSecretFile(this.#file, "password_file");
    this.#passwords = text.split(/\r?\n/).filter((line) => line !== "");
  }
}
