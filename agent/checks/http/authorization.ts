import { stat } from "node:fs/promises";
import type { Clock } from "../../../common/async/clock.js";
import type { HttpOptions } from "../../../common/config/checks/http.js";
import { ClusterduckError, causedBy } from "../../../common/errors.js";
import { readOptionFile } from "../../../common/tls/client-options.js";

/** How often a secret file is checked for changes. */
const RECHECK_MS = 2_000;

/** Returns the Authorization header for the next request, or undefined if none is configured. */
export type AuthorizationSource = () => string | undefined | Promise<string>;

export type AuthorizationOptions = Pick<HttpOptions, "basic_auth" | "bearer_token_file">;

/** Builds the Authorization header. Rereads changed secret files; an unusable one gives CONFIG_UNREADABLE. */
export function createAuthorization(options: AuthorizationOptions, clock: Clock): AuthorizationSource {
  const { basic_auth: basic, bearer_token_file: tokenFile } = options;
  if (tokenFile !== undefined) {
    const token = secretFileReader(tokenFile, "bearer_token_file", clock);
    return async () => `Bearer ${await token()}`;
  }
  if (basic === undefined) return () => undefined;
  if (basic.password_file === undefined) {
    const header = basicHeader(basic.username, basic.password ?? "");
    return () => header;
  }
  const password = secretFileReader(basic.password_file, "basic_auth.password_file", clock);
  return async () => basicHeader(basic.username, await password());
}

function basicHeader(username: string, password: string): string {
  return `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`;
}

function secretFileReader(path: string, option: string, clock: Clock): () => Promise<string> {
  let cached: { readonly secret: string; readonly version: string } | null = null;
  let checkedAtMs = Number.NEGATIVE_INFINITY;
  return async () => {
    if (cached !== null && clock.monotonicMs() - checkedAtMs < RECHECK_MS) return cached.secret;
    const version = await readFileVersion(path, option);
    if (cached?.version !== version) {
      const secret = (await readOptionFile(path, option)).trim();
      // The HTTP client would also reject an invalid header value, but without naming the file.
      if (!/^[\u0020-\u007e\u0080-\u00ff]+$/.test(secret)) {
        throw new ClusterduckError(
          "CONFIG_UNREADABLE",
          `Cannot use ${option} "${path}": expected one line of text`,
        );
      }
      cached = { secret, version };
    }
    checkedAtMs = clock.monotonicMs();
    return cached.secret;
  };
}

async function readFileVersion(path: string, option: string): Promise<string> {
  try {
    const { ino, size, mtimeMs, ctimeMs } = await stat(path);
    return `${ino} ${size} ${mtimeMs} ${ctimeMs}`;
  } catch (cause) {
    throw causedBy(cause, "CONFIG_UNREADABLE", `Cannot read ${option} "${path}"`);
  }
}
