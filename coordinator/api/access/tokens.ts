/** Verifies access tokens. The replicated state stores only their SHA-256 hashes. */
import { createHash, timingSafeEqual } from "node:crypto";
import { ADMIN_GRANT } from "../../../common/auth/roles.js";
import type { Caller } from "../../../common/auth/roles.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { AccessTokenRecord } from "../../state/access/model.js";
import type { StateView } from "../../state/model.js";
import type { TokenFiles } from "./token-files.js";

/** Distinguishes access tokens from sign-in codes, and lets secret scanners find leaked tokens. */
export const TOKEN_PREFIX = "duck_";
/** A token's ID is this many leading characters of its hash. */
const ID_LENGTH = 12;

export function idOfHash(hash: string): string {
  return hash.slice(0, ID_LENGTH);
}

/** @throws ClusterduckError UNAUTHENTICATED if the token is unknown, expired or revoked. */
export function verifyAccessToken(
  { accessTokens }: Pick<StateView, "accessTokens">,
  token: string,
  wallMs: number,
): AccessTokenRecord {
  const hash = createHash("sha256").update(token).digest();
  const record = accessTokens.get(idOfHash(hash.toString("hex")));
  if (record === undefined || !timingSafeEqual(hash, Buffer.from(record.hash, "hex")))
    throw unauthenticated("Unknown access token");
  const reason = invalidityReason(record, wallMs);
  if (reason === null) return record;
  throw unauthenticated(`Access token "${record.id}" (${record.name}) ${reason}`);
}

/** Why the token is invalid, such as "expired at …". Null if it is valid. */
export function invalidityReason(
  { revokedAtMs, expiresAtMs }: Pick<AccessTokenRecord, "revokedAtMs" | "expiresAtMs">,
  wallMs: number,
): string | null {
  if (revokedAtMs !== null) return `was revoked at ${new Date(revokedAtMs).toISOString()}`;
  return expiresAtMs <= wallMs ? `expired at ${new Date(expiresAtMs).toISOString()}` : null;
}

export function callerOfToken({ id, name, role, clusters }: AccessTokenRecord): Omit<Caller, "from"> {
  return { name: `token "${name}"`, role, clusters, tokenId: id };
}

/** The caller, if the token is in `admin_token_file`. Its name cannot be that of a stored token, which is quoted. */
export function callerOfAdminToken(
  tokenFiles: TokenFiles | undefined,
  token: string,
): (Omit<Caller, "from"> & { readonly tokenId: string }) | null {
  const tokenId = tokenFiles?.find("admin", token) ?? null;
  return tokenId === null ? null : { ...ADMIN_GRANT, name: "admin token", tokenId };
}

function unauthenticated(message: string): ClusterduckError {
  return new ClusterduckError("UNAUTHENTICATED", message, {
    hint: "Ask an admin for a new token: duckctl access create NAME --role viewer",
  });
}
