import { randomBytes } from "node:crypto";
import type { Replica } from "../replica/replica.js";

/** What the tier signs with, which is made when it is first needed. Without a leader then: one that nobody else has. */
export async function tierSecret(replica: Pick<Replica, "state" | "propose">, id: string): Promise<string> {
  if (replica.state.joinSecret !== "") return replica.state.joinSecret;
  const secret = randomBytes(32).toString("base64url");
  try {
    // The first one counts.
    await replica.propose({ type: "setJoinSecret", secret }, `coordinator:${id}`);
    return replica.state.joinSecret;
  } catch {
    return secret;
  }
}
