import type { Caller } from "../../../common/auth/roles.js";
import type { Clock } from "../../../common/async/clock.js";
import type { Replica } from "../../replica/replica.js";
import type { StateView } from "../../state/model.js";
import { endOf } from "./tokens.js";

/** Between two looks at who may stay. Milliseconds. */
const LOOK_EVERY_MS = 1_000;

export type CredentialWatcherOptions = {
  readonly replica: Pick<Replica, "state" | "onApplied">;
  readonly clock: Clock;
};

/** Those who follow something: each is put out once what let it in has expired, or was taken back. */
export class CredentialWatcher {
  readonly #options: CredentialWatcherOptions;
  readonly #present = new Map<object, { readonly who: Caller; readonly end: () => void }>();
  readonly #unsubscribe: () => void;
  #cancelLook: (() => void) | null = null;

  constructor(options: CredentialWatcherOptions) {
    this.#options = options;
    this.#unsubscribe = options.replica.onApplied(({ command }) => {
      if (command?.type === "revokeAccess") this.#look();
    });
  }

  /** @param end Called once, unless the returned function is called before. */
  begin(who: Caller, end: () => void): () => void {
    // Nothing of theirs can end.
    if (who.tokenId === undefined && who.session === undefined) return () => undefined;
    const key = {};
    this.#present.set(key, { who, end });
    this.#lookLater();
    return () => void this.#present.delete(key);
  }

  close(): void {
    this.#unsubscribe();
    this.#cancelLook?.();
  }

  /** Rather than a timer for each end, which may be further away than timers go. */
  #lookLater(): void {
    this.#cancelLook ??= this.#options.clock.after(LOOK_EVERY_MS, () => {
      this.#cancelLook = null;
      this.#look();
      if (this.#present.size > 0) this.#lookLater();
    });
  }

  #look(): void {
    const { replica, clock } = this.#options;
    const wallMs = clock.wallMs();
    for (const [key, { who, end }] of this.#present) {
      if (!isExpiredOrRevoked(replica.state, who, wallMs)) continue;
      this.#present.delete(key);
      end();
    }
  }
}

/** Whether somebody was let in by a token or a session that lets nobody in any more. */
export function isExpiredOrRevoked(
  { accessTokens, revokedSessions }: Pick<StateView, "accessTokens" | "revokedSessions">,
  { tokenId, session }: Pick<Caller, "tokenId" | "session">,
  wallMs: number,
): boolean {
  if (session !== undefined && (session.untilMs <= wallMs || revokedSessions.has(session.id))) return true;
  if (tokenId === undefined) return false;
  const token = accessTokens.get(tokenId);
  return token === undefined || endOf(token, wallMs) !== null;
}
