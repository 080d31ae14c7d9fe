import type { Caller } from "../../../common/auth/roles.js";
import type { Clock } from "../../../common/async/clock.js";
import type { Replica } from "../../replica/replica.js";
import type { StateView } from "../../state/model.js";
import type { TokenFiles } from "./token-files.js";
import { invalidityReason } from "./tokens.js";

const CHECK_INTERVAL_MS = 1_000;

export type CredentialWatcherOptions = {
  readonly replica: Pick<Replica, "state" | "onApplied">;
  readonly clock: Clock;
  readonly tokenFiles?: TokenFiles;
};

/** Ends open streams whose access token or session has expired or was revoked. */
export class CredentialWatcher {
  readonly #options: CredentialWatcherOptions;
  readonly #watched = new Map<object, { readonly caller: Caller; readonly onInvalid: () => void }>();
  readonly #unsubscribe: () => void;
  #cancelCheck: (() => void) | null = null;

  constructor(options: CredentialWatcherOptions) {
    this.#options = options;
    this.#unsubscribe = options.replica.onApplied(({ command }) => {
      if (command?.type === "revokeAccess") this.#notifyInvalid();
    });
  }

  /** Calls `onInvalid` once when the caller's credentials become invalid. Returns a function that stops watching. */
  watch(caller: Caller, onInvalid: () => void): () => void {
    // Other kinds of credentials are not rechecked.
    if (caller.tokenId === undefined && caller.session === undefined) return () => undefined;
    const key = {};
    this.#watched.set(key, { caller, onInvalid });
    this.#scheduleCheck();
    return () => void this.#watched.delete(key);
  }

  close(): void {
    this.#unsubscribe();
    this.#cancelCheck?.();
  }

  /** Polls instead of setting a timer per expiry, which can be beyond the maximum timer delay. */
  #scheduleCheck(): void {
    this.#cancelCheck ??= this.#options.clock.after(CHECK_INTERVAL_MS, () => {
      this.#cancelCheck = null;
      this.#notifyInvalid();
      if (this.#watched.size > 0) this.#scheduleCheck();
    });
  }

  #notifyInvalid(): void {
    const { replica, clock, tokenFiles } = this.#options;
    const wallMs = clock.wallMs();
    for (const [key, { caller, onInvalid }] of this.#watched) {
      if (!isExpiredOrRevoked(replica.state, caller, wallMs, tokenFiles)) continue;
      this.#watched.delete(key);
      onInvalid();
    }
  }
}

export function isExpiredOrRevoked(
  { accessTokens, revokedSessions }: Pick<StateView, "accessTokens" | "revokedSessions">,
  { tokenId, session }: Pick<Caller, "tokenId" | "session">,
  wallMs: number,
  tokenFiles?: TokenFiles,
): boolean {
  if (session !== undefined && (session.untilMs <= wallMs || revokedSessions.has(session.id))) return true;
  if (tokenId === undefined || tokenFiles?.hasId("admin", tokenId) === true) return false;
  const token = accessTokens.get(tokenId);
  return token === undefined || invalidityReason(token, wallMs) !== null;
}
