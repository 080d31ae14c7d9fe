import { randomBytes } from "node:crypto";
import type { Replica } from "../../replica/replica.js";

/** The tier's signing secret, created on first use. If it cannot be committed, returns a throwaway one. */
export async function ensureTierSecret(
  replica: Pick<Replica, "state" | "propose">,
  id: string,
): Promise<string> {
  if (replica.state.joinSecret !== "") return replica.state.joinSecret;
  const secret = randomBytes(32).toString("base64url");
  try {
    // Of concurrent proposals, the first one wins.
    await replica.propose({ type: "setJoinSecret", secret }, `coordinator:${id}`);
    return replica.state.joinSecret;
  } catch {
    return secret;
  }
}
