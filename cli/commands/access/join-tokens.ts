import type { Option } from "commander";

import { shellArg } from "../../../common/text/shell-quote.js";
import { durationOption } from "../../input/options.js";
import type { CliSession } from "../../client/session.js";
import { formatTimestamp } from "../../output/print.js";

/** One hour: long enough to log in to the new host and run the join command. */
const VALIDITY_MS = 3_600_000;

export type NewJoinToken = {
  /** The public id, shown by `tokens list`. */
  readonly id: string;
  readonly token: string;
  readonly addresses: string[];
  readonly expiresAt: string;
};

export function validityOption(): Option {
  return durationOption("--valid <duration>", "how long the token is valid").default(VALIDITY_MS, "1h");
}

/** @param subject The ID of a coordinator, or the agents that may join. */
export async function createJoinToken(
  { control, call }: CliSession,
  subject: { readonly id: string } | { readonly agents: { names: string; uses: number } },
  validMs: number,
): Promise<NewJoinToken> {
  const { tokenId, token, addresses, expiresAt } = await control.createJoinToken(
    { ...subject, validMs },
    call,
  );
  return { id: tokenId, token, addresses, expiresAt: formatTimestamp(expiresAt) };
}

/** The command for the new host. It passes the token in the environment: any user can read arguments. */
export function joinCommand({ token, addresses }: NewJoinToken): string {
  return `DUCK_JOIN_TOKEN=${token} duck-coordinator join ${quoteAddresses(addresses)}`;
}

/** Quotes addresses, because a shell treats IPv6 brackets as a glob, and zsh fails if nothing matches. */
export function quoteAddresses(addresses: readonly string[]): string {
  return addresses.map(shellArg).join(" ");
}
