import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Timestamp } from "@bufbuild/protobuf/wkt";
import type { Option } from "commander";

import { shellWord } from "../../common/text/shell-quote.js";
import { durationOption } from "../input/options.js";
import type { CliSession } from "../client/session.js";

/** Long enough to go to the other host and type it in. Milliseconds. */
const VALID_MS = 3_600_000;

export type JoinToken = {
  /** Names it in lists. */
  readonly id: string;
  readonly coordinator: string;
  readonly token: string;
  readonly addresses: string[];
  readonly expiresAt: string;
};

export function validOption(): Option {
  return durationOption("--valid <duration>", "how long the token is valid").default(VALID_MS, "1h");
}

export async function makeToken(
  { control, call }: Pick<CliSession, "control" | "call">,
  coordinator: string,
  validMs: number,
): Promise<JoinToken> {
  const { tokenId, token, addresses, expiresAt } = await control.createJoinToken(
    { id: coordinator, validMs },
    call,
  );
  return { id: tokenId, coordinator, token, addresses, expiresAt: dateOf(expiresAt) };
}

/** What to type on the new host. The token is no argument: those are seen by everybody on it. */
export function joinCommand({ token, addresses }: JoinToken): string {
  return `DUCK_JOIN_TOKEN=${token} duck-coordinator join ${forShell(addresses)}`;
}

/** A shell takes the brackets of IPv6 for a pattern of files, and zsh then runs nothing. */
export function forShell(addresses: readonly string[]): string {
  return addresses.map(shellWord).join(" ");
}

/** For hosts that are to get an agent; `names` with `*` for any characters. */
export async function makeAgentToken(
  { control, call }: Pick<CliSession, "control" | "call">,
  { names, uses, validMs }: { readonly names: string; readonly uses: number; readonly validMs: number },
): Promise<Omit<JoinToken, "coordinator">> {
  const agents = { names, uses };
  const { tokenId, token, addresses, expiresAt } = await control.createJoinToken({ agents, validMs }, call);
  return { id: tokenId, token, addresses, expiresAt: dateOf(expiresAt) };
}

export function dateOf(time: Timestamp | undefined): string {
  return time === undefined ? "-" : new Date(timestampMs(time)).toISOString();
}
