import { createHash, createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import type { Caller, Grant } from "../../../common/auth/roles.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { SESSION_MAX_MS, SESSION_PREFIX } from "../../state/access/tokens.js";
import type { StateView } from "../../state/model.js";
import { isExpiredOrRevoked } from "./credential-watcher.js";
import type { TokenFiles } from "./token-files.js";
import { TOKEN_PREFIX, callerOfAdminToken, verifyAccessToken } from "./tokens.js";

/** The signed payload of a session cookie. The field names are part of the cookie format. */
export type SessionClaims = Grant & {
  readonly id: string;
  /** The caller's name in logs and the audit log. */
  readonly name: string;
  /** Expiry, in Unix milliseconds. */
  readonly untilMs: number;
  /** The access token that the session came from, if any. The session ends when that token does. */
  readonly tokenId: string | null;
};

export function callerOfSession(claims: SessionClaims): Omit<Caller, "from"> {
  const { id, name, role, clusters, untilMs, tokenId } = claims;
  return { name, role, clusters, session: { id, untilMs }, ...(tokenId === null ? {} : { tokenId }) };
}

const CODE_LIFETIME_MS = 60_000;
const CODE_SESSION_LIFETIME_MS = 12 * 3_600_000;
/** Limit on unused codes. Only a runaway script reaches it. */
const CODES_MAX = 100;

/** The caller that requested a sign-in code. The session inherits its grant and its access token. */
type CodeHolder = Pick<SessionClaims, "name" | "role" | "clusters" | "tokenId">;

export type SessionOptions = {
  readonly state: Pick<StateView, "joinSecret" | "accessTokens" | "revokedSessions">;
  /** Must be known before the first election too: a session ends when the name of its cookie changes. */
  readonly installationId: () => string;
  readonly clock: Clock;
  readonly tokenFiles?: TokenFiles;
};

/**
 * Web UI sessions. They are stateless: the cookie is signed with a key derived from the replicated state, so every
 * coordinator accepts it, even without a leader.
 */
export class Sessions {
  readonly #options: SessionOptions;
  /** Unused sign-in codes, by their hash. */
  readonly #codes = new Map<string, { readonly holder: CodeHolder; readonly untilMs: number }>();
  /** Fallback until the state has a secret. Cookies signed with it stay valid, but only on this coordinator. */
  readonly #localSecret = randomBytes(32).toString("base64url");

  constructor(options: SessionOptions) {
    this.#options = options;
  }

  /** Browsers send a host's cookies to all of its ports, so each installation uses its own cookie name. */
  get cookieName(): string {
    return `__Host-duck-${hashOf(this.#options.installationId()).slice(0, 8)}`;
  }

  /** A single-use sign-in code, valid for a minute on this coordinator. @throws ClusterduckError OVERLOADED */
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
      holder: { name, role, clusters, tokenId: tokenId ?? null },
      untilMs: nowMs + CODE_LIFETIME_MS,
    });
    return code;
  }

  /** Starts a session with a single-use code or an access token. @throws ClusterduckError UNAUTHENTICATED */
  begin(code: string): SessionClaims {
    const { state, clock, tokenFiles } = this.#options;
    const id = `${SESSION_PREFIX}${randomBytes(6).toString("hex")}`;
    const wallMs = clock.wallMs();
    const key = hashOf(code);
    const issued = this.#codes.get(key);
    this.#codes.delete(key);
    if (issued !== undefined && issued.untilMs > clock.monotonicMs())
      return { ...issued.holder, id, untilMs: wallMs + CODE_SESSION_LIFETIME_MS };
    const admin = callerOfAdminToken(tokenFiles, code);
    if (admin !== null) return { ...admin, id, untilMs: wallMs + SESSION_MAX_MS };
    if (!code.startsWith(TOKEN_PREFIX))
      throw new ClusterduckError(
        "UNAUTHENTICATED",
        `Invalid ${tokenFiles?.isConfigured("admin") === true ? "admin token or " : ""}sign-in code: a code works only once and expires after 1 minute`,
        { hint: "duckctl dashboard" },
      );
    const { id: tokenId, name, role, clusters, expiresAtMs } = verifyAccessToken(state, code, wallMs);
    const untilMs = Math.min(expiresAtMs, wallMs + SESSION_MAX_MS);
    return { name: `token "${name}"`, role, clusters, id, untilMs, tokenId };
  }

  /** Returns the signed cookie value. */
  encodeCookie(claims: SessionClaims): string {
    const payload = Buffer.from(JSON.stringify(claims)).toString("base64url");
    const { joinSecret } = this.#options.state;
    return `${payload}.${sign(payload, joinSecret || this.#localSecret).toString("base64url")}`;
  }

  /** Returns the cookie's claims. Null if the signature is invalid, or if the session has expired or was revoked. */
  decodeCookie(cookie: string): SessionClaims | null {
    const [payload = "", signature = ""] = cookie.split(".");
    const given = Buffer.from(signature, "base64url");
    const { state, clock, tokenFiles } = this.#options;
    const secrets = [this.#localSecret, ...(state.joinSecret === "" ? [] : [state.joinSecret])];
    const isSigned = secrets
      .map((secret) => sign(payload, secret))
      .some((expected) => given.length === expected.length && timingSafeEqual(given, expected));
    if (!isSigned) return null;
    const claims = JSON.parse(Buffer.from(payload, "base64url").toString()) as SessionClaims;
    return isExpiredOrRevoked(state, callerOfSession(claims), clock.wallMs(), tokenFiles) ? null : claims;
  }
}

function sign(payload: string, secret: string): Buffer {
  // Derive a separate key, because the same secret also signs join tokens.
  const key = createHmac("sha256", secret).update("session");
  return createHmac("sha256", key.digest()).update(payload).digest();
}

function hashOf(payload: string): string {
  return createHash("sha256").update(payload).digest("hex");
}
