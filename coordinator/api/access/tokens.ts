import { createHash, timingSafeEqual } from "node:crypto";
import type { Caller } from "../../../common/auth/roles.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { AccessTokenRecord, StateView } from "../../state/model.js";

/** Tells access tokens from codes, and lets scanners find one that got lost in a repository. */
export const TOKEN_PREFIX = "duck_";
/** Characters of a token's hash that name it. */
const ID_LENGTH = 12;

export function idOfHash(hash: string): string {
  return hash.slice(0, ID_LENGTH);
}

/** Whose a token is. @throws ClusterduckError UNAUTHENTICATED with the reason when it lets nobody in. */
export function readToken(
  { accessTokens }: Pick<StateView, "accessTokens">,
  token: string,
  wallMs: number,
): AccessTokenRecord {
  const hash = createHash("sha256").update(token).digest();
  const found = accessTokens.get(idOfHash(hash.toString("hex")));
  if (found === undefined || !timingSafeEqual(hash, Buffer.from(found.hash, "hex")))
    throw denied("Unknown access token");
  const end = endOf(found, wallMs);
  if (end === null) return found;
  throw denied(`Access token "${found.id}" (${found.name}) ${end}`);
}

/** Null: it works. */
export function endOf(
  { revokedAtMs, expiresAtMs }: Pick<AccessTokenRecord, "revokedAtMs" | "expiresAtMs">,
  wallMs: number,
): string | null {
  if (revokedAtMs !== null) return `was revoked at ${new Date(revokedAtMs).toISOString()}`;
  return expiresAtMs <= wallMs ? `expired at ${new Date(expiresAtMs).toISOString()}` : null;
}

export function callerOfToken({ id, name, role, clusters }: AccessTokenRecord): Omit<Caller, "from"> {
  return { name: `token "${name}"`, role, clusters, tokenId: id };
}

function denied(message: string): ClusterduckError {
  return new ClusterduckError("UNAUTHENTICATED", message, {
    hint: "Ask an admin for a new token: duckctl access create NAME --role viewer",
  });
}
