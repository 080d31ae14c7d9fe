/** Maps kubectl, Consul and similar syntax to duckctl. Only rejected command lines get here, never valid ones. */
import type { Command } from "commander";

import { shellQuote } from "../../common/text/shell-quote.js";
import { fill, match } from "./match.js";
import { ADVICE, ALIASES, FLAGS, NOUNS } from "./table.js";

export type Translation =
  | { readonly kind: "alias"; readonly args: readonly string[] }
  | { readonly kind: "advice"; readonly reason: string; readonly commands: readonly string[] };

export type RejectedCommand = {
  readonly args: readonly string[];
  /** Used to recognize global options. */
  readonly program: Command;
  readonly isUnknownCommand: boolean;
  /** The address of a cluster's best replica; null if it is not known. */
  readonly findReplica: (cluster: string) => Promise<string | null>;
};

/** Verbs that users also type after the noun, as in `nodes describe`. */
const VERBS: ReadonlySet<string> = new Set(["get", "describe", "show", "create", "add", "edit"]);

/** Finds a duckctl command line to run instead (alias), or commands to suggest (advice). Null if none matches. */
export async function translate(rejected: RejectedCommand): Promise<Translation | null> {
  const args = translateFlags(rejected.args);
  if (args.some((word, at) => word !== rejected.args[at]) || args.length < rejected.args.length)
    return { kind: "alias", args };
  const { globals, words: typed } = splitGlobalOptions(args, rejected.program);
  const words = normaliseNoun(typed, rejected.isUnknownCommand);
  for (const [pattern, reason, ...targets] of ADVICE) {
    const found = match(pattern, words);
    if (found === null) continue;
    const [name = ""] = found.values["$NAME"] ?? [];
    const replica = targets.join().includes("$REPLICA") ? await rejected.findReplica(name) : null;
    const filled = { ...found, values: { ...found.values, $REPLICA: [replica ?? "ADDR"] } };
    const commands = targets.map((target, at) => {
      const [program = "", ...commandArgs] = fill(target, filled);
      // Repeat the global options, or the suggested command could go to another server.
      const connection = program === "duckctl" ? maskToken(globals) : [];
      const rest = at === targets.length - 1 ? found.rest : [];
      return [program, ...connection, ...commandArgs, ...rest].map(quote).join(" ");
    });
    return { kind: "advice", reason, commands };
  }
  for (const [pattern, target] of ALIASES) {
    const found = match(pattern, words);
    if (found !== null) return { kind: "alias", args: [...globals, ...fill(target, found), ...found.rest] };
  }
  return null;
}

function translateFlags(args: readonly string[]): readonly string[] {
  return args.flatMap((word) => {
    const flag = Object.keys(FLAGS).find((key) => (key.endsWith("=") ? word.startsWith(key) : word === key));
    if (flag === undefined) return [word];
    return FLAGS[flag] === "" ? [] : [`${FLAGS[flag]}${word.slice(flag.length)}`];
  });
}

/** Separates the global options, which may appear anywhere before `--`. */
function splitGlobalOptions(
  args: readonly string[],
  { options }: Command,
): { readonly globals: readonly string[]; readonly words: readonly string[] } {
  const rest = [...args];
  const globals: string[] = [];
  const words: string[] = [];
  while (rest.length > 0 && rest[0] !== "--") {
    const [word = ""] = rest;
    const flag = word.startsWith("--") ? word.split("=")[0] : word.slice(0, 2);
    const option = options.find(({ short, long }) => flag === short || flag === long);
    const length = option?.required === true && flag === word ? 2 : 1;
    (option === undefined ? words : globals).push(...rest.splice(0, length));
  }
  return { globals, words: [...words, ...rest] };
}

function normaliseNoun(words: readonly string[], isUnknownCommand: boolean): readonly string[] {
  const [first = "", verb = "", ...rest] = words;
  const noun = NOUNS.find((each) => each === first || each === `${first}s`);
  if (noun === undefined) return words;
  // In `failover check`, the second word is a subcommand and not the name of a cluster.
  if (!isUnknownCommand) return words.with(0, noun);
  return VERBS.has(verb) ? [verb, noun, ...rest] : words;
}

/** Masks the token, because error output ends up in logs. */
function maskToken(globals: readonly string[]): readonly string[] {
  return globals.map((word, at) =>
    globals[at - 1] === "--token" ? "TOKEN" : word.replace(/^--token=.*/s, "--token=TOKEN"),
  );
}

function quote(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : shellQuote(word);
}
