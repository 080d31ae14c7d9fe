/** Commands that create and revoke access tokens, and revoke web UI sessions. */
import { evictIfFull } from "../bounds.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import type { AccessTokenRecord } from "./model.js";
import type { CommandResult } from "../model.js";

/** How long an expired token stays listed. */
const RETENTION_MS = 30 * 86_400_000;
export const SESSION_MAX_MS = 30 * 86_400_000;
const TOKENS_MAX = 1_000;
const REVOKED_SESSIONS_MAX = 10_000;

type AddAccessTokenCommand = {
  readonly type: "addAccessToken";
  readonly token: Omit<AccessTokenRecord, "by" | "madeAtMs" | "revokedAtMs">;
};

export function addAccessToken(context: ApplyContext, { token }: AddAccessTokenCommand): CommandResult {
  const { state, atMs, by } = context;
  const { accessTokens } = state;
  for (const { id, expiresAtMs } of accessTokens.values())
    if (expiresAtMs + RETENTION_MS <= atMs) accessTokens.delete(id);
  const isEvictable = ({ expiresAtMs, revokedAtMs }: AccessTokenRecord): boolean =>
    allows(state, "runAndTokenEviction") && (revokedAtMs !== null || expiresAtMs <= atMs);
  if (!evictIfFull(accessTokens, TOKENS_MAX, isEvictable))
    return refused(
      "CONFLICT",
      `The limit of ${TOKENS_MAX} access tokens is reached: revoke some, or wait until they expire`,
    );
  if (accessTokens.has(token.id)) return refused("CONFLICT", `Access token "${token.id}" already exists`);
  accessTokens.set(token.id, { ...token, by, madeAtMs: atMs, revokedAtMs: null });
  if (allows(state, "conditions")) {
    const { id, role, expiresAtMs } = token;
    const message = `Access token ${id} was created with role ${role}; it expires at ${new Date(expiresAtMs).toISOString()}`;
    context.emit({ type: "access.created", message, data: { token: id, role, by } });
  }
  return ACCEPTED;
}

/** `id` identifies a token or a session. */
type RevokeAccessCommand = { readonly type: "revokeAccess"; readonly id: string };

/** Idempotent. Sessions are not stored, so a revoked one stays on a deny list until it must have expired. */
export function revokeAccess(context: ApplyContext, { id }: RevokeAccessCommand): CommandResult {
  const { state, atMs, by } = context;
  const { accessTokens, revokedSessions } = state;
  const token = accessTokens.get(id);
  if (token !== undefined) {
    if (token.revokedAtMs !== null) return ACCEPTED;
    accessTokens.set(id, { ...token, revokedAtMs: atMs });
    if (allows(state, "conditions")) {
      const message = `Access token ${id} was revoked`;
      context.emit({ type: "access.revoked", message, data: { token: id, by } });
    }
    return ACCEPTED;
  }
  if (!id.startsWith(SESSION_PREFIX)) return refused("NOT_FOUND", `Access token "${id}" not found`);
  for (const [other, { untilMs }] of revokedSessions) if (untilMs <= atMs) revokedSessions.delete(other);
  if (revokedSessions.size >= REVOKED_SESSIONS_MAX)
    return refused(
      "CONFLICT",
      `Cannot revoke the session: the limit of ${REVOKED_SESSIONS_MAX} revoked sessions is reached`,
    );
  revokedSessions.set(id, { untilMs: atMs + SESSION_MAX_MS });
  return ACCEPTED;
}

/** Distinguishes session IDs from token IDs. */
export const SESSION_PREFIX = "session-";
