import { createHash, createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import type { Caller, Grant } from "../../../common/auth/roles.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { SESSION_MAX_MS, SESSION_PREFIX } from "../../state/access/tokens.js";
import type { StateView } from "../../state/model.js";
import { isOver } from "./stays.js";
import { TOKEN_PREFIX, readToken } from "./tokens.js";

/** What a session's cookie says, beside its signature. */
export type SessionWords = Grant & {
  readonly id: string;
  /** As in `Caller`. */
  readonly name: string;
  /** Unix milliseconds. */
  readonly untilMs: number;
  /** The access token that it was begun with, and ends with; null: a code. */
  readonly tokenId: string | null;
};

/** Who comes with a session. */
export function callerOfSession({
  id,
  name,
  role,
  clusters,
  untilMs,
  tokenId,
}: SessionWords): Omit<Caller, "from"> {
  return { name, role, clusters, session: { id, untilMs }, ...(tokenId === null ? {} : { tokenId }) };
}

const CODE_MS = 60_000;
const SESSION_MS = 12 * 3_600_000;
/** Open at one time: whoever asks for more has a program that went wild. */
const CODES_MAX = 100;

/** A session that is begun with its code ends with the token that the code was asked for with. */
type CodeHolder = Pick<SessionWords, "name" | "role" | "clusters" | "tokenId">;

export type SessionOptions = {
  readonly state: Pick<StateView, "clusterId" | "joinSecret" | "accessTokens" | "revokedSessions">;
  readonly clock: Clock;
};

/**
 * Who has signed in at the page. A session is its cookie: signed with a key that all coordinators have from the log, so
 * that each of them takes it, also while nobody leads.
 */
export class Sessions {
  readonly #options: SessionOptions;
  /** Key: hash of the code. */
  readonly #codes = new Map<string, { readonly who: CodeHolder; readonly untilMs: number }>();
  /** Until the log has one; what was signed with it holds here all the same. */
  readonly #ownSecret = randomBytes(32).toString("base64url");

  constructor(options: SessionOptions) {
    this.#options = options;
  }

  /** Browsers send a host's cookies to all of its ports, so each tier has a name of its own. */
  get cookieName(): string {
    return `__Host-duck-${hashOf(this.#options.state.clusterId).slice(0, 8)}`;
  }

  /** Lets somebody sign in as who they are, here, once and within a minute. @throws ClusterduckError OVERLOADED */
  createCode({ name, role, clusters, tokenId }: Omit<Caller, "from">): string {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [key, { untilMs }] of this.#codes) if (untilMs <= nowMs) this.#codes.delete(key);
    if (this.#codes.size >= CODES_MAX)
      throw new ClusterduckError(
        "OVERLOADED",
        `Too many unused sign-in codes (${CODES_MAX}): try again in a minute`,
      );
    const code = randomBytes(16).toString("base64url");
    this.#codes.set(hashOf(code), {
      who: { name, role, clusters, tokenId: tokenId ?? null },
      untilMs: nowMs + CODE_MS,
    });
    return code;
  }

  /** @param code One of `createCode`, or an access token. @throws ClusterduckError UNAUTHENTICATED */
  begin(code: string): SessionWords {
    const { state, clock } = this.#options;
    const id = `${SESSION_PREFIX}${randomBytes(6).toString("hex")}`;
    const wallMs = clock.wallMs();
    const key = hashOf(code);
    const known = this.#codes.get(key);
    this.#codes.delete(key);
    if (known !== undefined && known.untilMs > clock.monotonicMs())
      return { ...known.who, id, untilMs: wallMs + SESSION_MS };
    if (!code.startsWith(TOKEN_PREFIX))
      throw new ClusterduckError(
        "UNAUTHENTICATED",
        "Invalid sign-in code: a code works only once and expires after 1 minute",
        {
          hint: "duckctl dashboard",
        },
      );
    const { id: tokenId, name, role, clusters, expiresAtMs } = readToken(state, code, wallMs);
    const untilMs = Math.min(expiresAtMs, wallMs + SESSION_MAX_MS);
    return { name: `token "${name}"`, role, clusters, id, untilMs, tokenId };
  }

  /** The value of the cookie. */
  write(words: SessionWords): string {
    const text = Buffer.from(JSON.stringify(words)).toString("base64url");
    const { joinSecret } = this.#options.state;
    return `${text}.${sign(text, joinSecret || this.#ownSecret).toString("base64url")}`;
  }

  /** Null: no session, or one that has ended. */
  read(cookie: string): SessionWords | null {
    const [text = "", signature = ""] = cookie.split(".");
    const given = Buffer.from(signature, "base64url");
    const { state, clock } = this.#options;
    const secrets = [this.#ownSecret, ...(state.joinSecret === "" ? [] : [state.joinSecret])];
    const isSigned = secrets
      .map((secret) => sign(text, secret))
      .some((expected) => given.length === expected.length && timingSafeEqual(given, expected));
    if (!isSigned) return null;
    const words = JSON.parse(Buffer.from(text, "base64url").toString()) as SessionWords;
    return isOver(state, callerOfSession(words), clock.wallMs()) ? null : words;
  }
}

function sign(text: string, secret: string): Buffer {
  // Another purpose is another key: what signs join tokens signs nothing else.
  const key = createHmac("sha256", secret).update("session");
  return createHmac("sha256", key.digest()).update(text).digest();
}

function hashOf(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
