import { readFile } from "node:fs/promises";
import { text } from "node:stream/consumers";
import type { Command } from "commander";
import { Option } from "commander";
import { ClusterduckError, messageOf } from "../errors.js";

export const TOKEN_VARIABLE = "DUCK_JOIN_TOKEN";
/** A join token has some hundred. */
const TOKEN_CHARS_MAX = 16 * 1024;

export type TokenFlags = { readonly token?: string; readonly tokenFile?: string };

/** Ways to hand over a join token. @param source The command that makes one. */
export function withJoinToken(command: Command, source: string): Command {
  return command
    .addOption(
      new Option(
        "--token-file <path>",
        `file that contains the join token from \`${source}\`; - reads standard input`,
      ).conflicts("token"),
    )
    .addOption(
      new Option(
        "--token <token>",
        `the join token; other users of this host can see it in the process list, unlike --token-file or ${TOKEN_VARIABLE}`,
      ),
    );
}

/** Null: none was given. @throws ClusterduckError CONFIG_UNREADABLE, INVALID_ARGUMENT for a file that holds none. */
export async function readToken({ token, tokenFile }: TokenFlags): Promise<string | null> {
  if (tokenFile === undefined) return token ?? (process.env[TOKEN_VARIABLE] || null);
  const place = tokenFile === "-" ? "standard input" : `"${tokenFile}"`;
  let written: string;
  try {
    written = tokenFile === "-" ? await text(process.stdin) : await readFile(tokenFile, "utf8");
  } catch (cause) {
    throw new ClusterduckError(
      "CONFIG_UNREADABLE",
      `Cannot read the join token from ${place}: ${messageOf(cause)}`,
      { cause },
    );
  }
  const read = written.trim();
  if (read !== "" && read.length <= TOKEN_CHARS_MAX && !/\s/.test(read)) return read;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Cannot join: ${place} ${read === "" ? "is empty" : "must contain one join token and nothing else"}`,
    {
      hint: "Write a token to a file: duckctl agents add -o name > FILE (for a coordinator: duckctl coordinators add ID -o name > FILE)",
    },
  );
}
