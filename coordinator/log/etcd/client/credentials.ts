import { systemClock } from "../../../../common/async/clock.js";
import type { EtcdConfig } from "../../../../common/config/schema/store.js";
import { ClusterduckError } from "../../../../common/errors.js";
import { readSecretFile } from "../../../../common/system/secret-file.js";
import { ETCD_TIMEOUT_MS } from "./connection.js";
import type { EtcdApi } from "./connection.js";
import { classifyEtcdError, isEtcdError } from "./errors.js";

/** Each login costs etcd a bcrypt comparison, so a rejected password is not retried before this delay. */
const REJECTED_RETRY_MS = 2_000;

/** Logs in and caches the auth token. etcd invalidates it on expiry, member restarts, and user or role changes. */
export class EtcdCredentials {
  readonly #config: EtcdConfig;
  /** Null if a login is needed. Empty if etcd's authentication is disabled. */
  #token: string | null = null;
  #login: { readonly api: EtcdApi; readonly done: Promise<void> } | null = null;
  #rejected: { readonly password: string; readonly atMs: number; readonly error: unknown } | null = null;

  constructor(config: EtcdConfig) {
    this.#config = config;
  }

  /** The current auth token, or an empty string if there is none. */
  get token(): string {
    return this.#token ?? "";
  }

  /** Logs in if needed. Concurrent calls to one member share the login. */
  async ensureLoggedIn(api: EtcdApi): Promise<void> {
    const { user } = this.#config;
    if (user === null || this.#token !== null) return;
    if (this.#login?.api !== api) {
      const done = this.#logIn(api, user).finally(() => {
        if (this.#login?.api === api) this.#login = null;
      });
      this.#login = { api, done };
    }
    await this.#login.done;
  }

  discardToken(): void {
    this.#token = null;
  }

  /**
   * @param usedToken The token at the start of the failed request.
   * @returns Whether etcd rejected the request because of its token, so that a retry may succeed.
   */
  discardIfRejected(thrown: unknown, usedToken: string): boolean {
    // Without a token, etcd takes the client certificate's common name as the user, who may lack the permission.
    const lackedToken =
      this.#config.user !== null &&
      (isEtcdError(thrown, "noUser") ||
        (isEtcdError(thrown, "permissionDenied") && (usedToken === "" || usedToken !== this.token)));
    // A request with only a certificate is also stale if a user or role changes while it is in flight.
    if (!lackedToken && !isEtcdError(thrown, "staleToken")) return false;
    if (usedToken === this.#token) this.discardToken();
    return true;
  }

  async #logIn(api: EtcdApi, { name, passwordFile }: NonNullable<EtcdConfig["user"]>): Promise<void> {
    const password = await readSecretFile(passwordFile, "password_file").catch((cause: ClusterduckError) => {
      // The usual hint is to generate a secret, which etcd would reject.
      const hint = `Write the password of the etcd user "${name}" to "${passwordFile}", and let the coordinator's user read it`;
      throw new ClusterduckError(cause.code, cause.message, { cause, hint });
    });
    const rejected = this.#rejected;
    if (rejected?.password === password && systemClock.monotonicMs() - rejected.atMs < REJECTED_RETRY_MS)
      throw rejected.error;
    try {
      this.#token = (await api.authenticate({ name, password }, { timeoutMs: ETCD_TIMEOUT_MS })).token;
    } catch (thrown) {
      const error = classifyEtcdError(thrown, this.#config);
      if (isEtcdError(error, "wrongPassword"))
        this.#rejected = { password, atMs: systemClock.monotonicMs(), error };
      if (!isEtcdError(error, "authDisabled")) throw error;
      this.#token = "";
    }
  }
}
