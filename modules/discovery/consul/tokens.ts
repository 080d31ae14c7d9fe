import type { Clock } from "../../../common/async/clock.js";
import { isSameSecret } from "../../../common/auth/same-secret.js";
import type { ConsulApiConfig } from "../../../common/config/schema/modules/consul-api.js";
import { ClusterduckError } from "../../../common/errors.js";
import { readSecretFile } from "../../../common/system/secret-file.js";

/** How long the tokens from the file are used before it is read again. */
const REREAD_MS = 1_000;

export type TokenCheck = (token: string) => Promise<boolean>;

/**
 * Returns null if no token is required. If the file becomes unreadable, its last tokens stay valid.
 * @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID
 */
export async function openTokenCheck(
  { token, tokenFile }: ConsulApiConfig,
  clock: Pick<Clock, "monotonicMs">,
): Promise<TokenCheck | null> {
  if (token !== null) return async (given) => isSameSecret(given, token.trim()) && given !== "";
  if (tokenFile === null) return null;
  let tokens = await readTokens(tokenFile);
  if (tokens.length === 0)
    throw new ClusterduckError("CONFIG_INVALID", `Cannot use token_file "${tokenFile}": it is empty`, {
      hint: "Write one token per line. To generate one: openssl rand -hex 24 > FILE",
    });
  let reading = Promise.resolve();
  let nextReadMs = clock.monotonicMs() + REREAD_MS;
  const reread = async (): Promise<void> => {
    nextReadMs = Infinity;
    tokens = await readTokens(tokenFile).catch(() => tokens);
    nextReadMs = clock.monotonicMs() + REREAD_MS;
  };
  return async (given) => {
    if (clock.monotonicMs() >= nextReadMs) reading = reread();
    await reading;
    return tokens.filter((each) => isSameSecret(given, each)).length > 0;
  };
}

async function readTokens(file: string): Promise<readonly string[]> {
  const lines = (await readSecretFile(file, "token_file")).split("\n");
  return lines.map((line) => line.trim()).filter((line) => line !== "");
}
