import { readFile } from "node:fs/promises";
import { text } from "node:stream/consumers";
import type { Command } from "commander";
import { Option } from "commander";
import { ClusterduckError, causedBy } from "../errors.js";

export const JOIN_TOKEN_VARIABLE = "DUCK_JOIN_TOKEN";
/** A real join token has a few hundred characters. */
const TOKEN_CHARS_MAX = 16 * 1024;

export type TokenFlags = { readonly token?: string; readonly tokenFile?: string };

/** Adds the options that pass a join token. @param source The command that creates the token. */
export function withJoinToken(command: Command, source: string): Command {
  return command
    .addOption(
      new Option(
        "--token-file <path>",
        `file that contains the join token from \`${source}\`; - reads standard input`,
      ).conflicts("token"),
    )
    .option(
      "--token <token>",
      `the join token; other users of this host can see it in the process list, unlike --token-file or ${JOIN_TOKEN_VARIABLE}`,
    );
}

/**
 * Reads the join token from the options or the environment; null if none was given. @throws ClusterduckError
 * CONFIG_UNREADABLE, INVALID_ARGUMENT
 */
export async function readTokenOption({ token, tokenFile }: TokenFlags): Promise<string | null> {
  if (tokenFile === undefined) return token ?? (process.env[JOIN_TOKEN_VARIABLE] || null);
  const origin = tokenFile === "-" ? "standard input" : `"${tokenFile}"`;
  let content: string;
  try {
    content = tokenFile === "-" ? await text(process.stdin) : await readFile(tokenFile, "utf8");
  } catch (cause) {
    throw causedBy(cause, "CONFIG_UNREADABLE", `Cannot read the join token from ${origin}`);
  }
  const trimmed = content.trim();
  if (trimmed !== "" && trimmed.length <= TOKEN_CHARS_MAX && !/\s/.test(trimmed)) return trimmed;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Cannot join: ${origin} ${trimmed === "" ? "is empty" : "must contain one join token and nothing else"}`,
    "Write a token to a file: duckctl agents add -o name > FILE (for a coordinator: duckctl coordinators add ID -o name > FILE)",
  );
}
