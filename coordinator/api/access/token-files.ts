import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../../common/async/clock.js";
import { repeatEvery } from "../../../common/async/repeat.js";
import { readTokenFile } from "../../../common/auth/token-file.js";
import type { CoordinatorConfig } from "../../../common/config/schema/coordinator.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";

const PURPOSES = ["agent", "admin", "metrics"] as const;
type Purpose = (typeof PURPOSES)[number];
type TokenPaths = Pick<CoordinatorConfig, `${Purpose}TokenFile`>;

const POLL_INTERVAL_MS = 1_000;

/**
 * The tokens in a coordinator's token files. They are not replicated, so they work without a leader. A file that
 * becomes invalid accepts no token, because the operator may have changed it to revoke one.
 */
export class TokenFiles {
  readonly close: () => void;
  readonly #ids = new Map<Purpose, readonly string[]>();
  readonly #problems = new Map<Purpose, string>();

  /** @throws ClusterduckError like `readTokenFile`. */
  constructor(config: TokenPaths, clock: Clock, logger: Logger) {
    const files = PURPOSES.flatMap((purpose) => {
      const file = config[`${purpose}TokenFile`];
      return file === undefined ? [] : { purpose, file };
    });
    for (const { purpose, file } of files) this.#ids.set(purpose, readIds(purpose, file));
    const poll = (): void => files.forEach(({ purpose, file }) => this.#reload(purpose, file, logger));
    this.close = files.length === 0 ? () => undefined : repeatEvery(clock, POLL_INTERVAL_MS, poll);
  }

  isConfigured(purpose: Purpose): boolean {
    return this.#ids.has(purpose);
  }

  /** The token's ID if the file has it, otherwise null. Only hashes are compared, so the timing reveals no token. */
  find(purpose: Purpose, token: string): string | null {
    const id = idOf(token);
    return this.hasId(purpose, id) ? id : null;
  }

  hasId(purpose: Purpose, id: string): boolean {
    return this.#ids.get(purpose)?.includes(id) === true;
  }

  #reload(purpose: Purpose, file: string, logger: Logger): void {
    try {
      const ids = readIds(purpose, file);
      if (!isDeepStrictEqual(ids, this.#ids.get(purpose)))
        logger.info("token_file.reloaded", { file, count: ids.length });
      this.#ids.set(purpose, ids);
      this.#problems.delete(purpose);
    } catch (error) {
      if (this.#problems.get(purpose) !== messageOf(error))
        logger.error("token_file.invalid", {
          error,
          message: "No token of this file is accepted until it is fixed",
        });
      this.#ids.set(purpose, []);
      this.#problems.set(purpose, messageOf(error));
    }
  }
}

function readIds(purpose: Purpose, file: string): readonly string[] {
  return readTokenFile(file, `coordinator.${purpose}_token_file`).map(idOf);
}

function idOf(token: string): string {
  return createHash("sha256").update(token).digest("base64url");
}
