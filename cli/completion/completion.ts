import type { Command } from "commander";

/** One shell completion. */
export type Candidate = { readonly word: string; readonly description: string };
export type LiveNames = {
  readonly clusters: readonly string[];
  /** `cluster/addr` */
  readonly nodes: readonly string[];
  /** `cluster/trigger` */
  readonly triggers: readonly string[];
  readonly balancers: readonly string[];
};

/** Lazy sources of completion candidates. */
export type CompletionSources = {
  /** Loads the options and subcommands of a command stub. */
  readonly load: (command: Command) => Promise<void>;
  readonly names: () => Promise<LiveNames>;
};

/**
 * Lists the completions at the cursor: subcommands, options, option values, and cluster and node names.
 * @param words The words after the program name. The last one is being typed, and may be empty.
 */
export async function completionsFor(
  program: Command,
  words: readonly string[],
  { load, names }: CompletionSources,
): Promise<readonly Candidate[]> {
  const current = words.at(-1) ?? "";
  const { command, positionals, pendingOption } = await walk(program, words.slice(0, -1), load);
  const candidates = await candidatesAt(command, { current, positionals, pendingOption, names });
  return candidates.filter(({ word }) => word.startsWith(current));
}

type Position = { command: Command; positionals: readonly string[]; pendingOption: string | null };

/** Walks down the command tree along the completed words. */
async function walk(
  program: Command,
  words: readonly string[],
  load: CompletionSources["load"],
): Promise<Position> {
  let command = program;
  let positionals: string[] = [];
  let pendingOption: string | null = null;
  for (const word of words) {
    if (pendingOption !== null) {
      pendingOption = null;
    } else if (word.startsWith("-")) {
      pendingOption = takesValue(command, word) ? word : null;
    } else {
      const child: Command | undefined = command.commands.find(
        (each) => each.name() === word || each.aliases().includes(word),
      );
      if (child === undefined) positionals.push(word);
      else {
        await load(child);
        [command, positionals] = [child, []];
      }
    }
  }
  return { command, positionals, pendingOption };
}

async function candidatesAt(
  command: Command,
  position: Omit<Position, "command"> & { current: string; names: () => Promise<LiveNames> },
): Promise<readonly Candidate[]> {
  if (position.pendingOption !== null) {
    const choices =
      optionsOf(command).find((option) => isNamed(option, position.pendingOption ?? ""))?.argChoices ?? [];
    return described(choices, "");
  }
  if (position.current.startsWith("-")) {
    return optionsOf(command)
      .filter((option) => !option.hidden)
      .map((option) => ({ word: option.long ?? option.short ?? "", description: option.description }));
  }
  const visible = command.createHelp().visibleCommands(command);
  if (visible.length > 0)
    return visible.map((each) => ({ word: each.name(), description: each.summary() || each.description() }));
  return argumentCandidates(command, position.positionals, position.names);
}

async function argumentCandidates(
  command: Command,
  positionals: readonly string[],
  names: () => Promise<LiveNames>,
): Promise<readonly Candidate[]> {
  const argument = command.registeredArguments[positionals.length];
  if (argument === undefined) return [];
  if (argument.argChoices !== undefined) return described(argument.argChoices, "");
  const cluster = positionals[0];
  switch (argument.name()) {
    case "cluster":
      return described((await names()).clusters, "cluster");
    case "cluster-or-node": {
      const { clusters, nodes } = await names();
      return [...described(clusters, "cluster"), ...described(nodes, "node")];
    }
    case "balancer":
      return described((await names()).balancers, "balancer");
    case "addr":
      return described(namesIn((await names()).nodes, cluster), "node");
    case "trigger":
      return described(namesIn((await names()).triggers, cluster), "trigger");
    default:
      return [];
  }
}

function described(words: readonly string[], description: string): readonly Candidate[] {
  return words.map((word) => ({ word, description }));
}

/** The `name` parts of those `cluster/name` entries that belong to `cluster`. */
function namesIn(names: readonly string[], cluster: string | undefined): readonly string[] {
  const prefix = `${cluster ?? ""}/`;
  return names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
}

/** The value of --server in a partial command line, so that names are fetched from that server. */
export function serverIn(words: readonly string[]): string | undefined {
  for (const [at, word] of words.slice(0, -1).entries()) {
    if (word === "-s" || word === "--server") return words[at + 1];
    if (word.startsWith("--server=")) return word.slice("--server=".length);
  }
  return undefined;
}

function takesValue(command: Command, word: string): boolean {
  if (word.includes("=")) return false;
  return optionsOf(command).some((option) => isNamed(option, word) && (option.required || option.optional));
}

/** A command's own options and those of its parents. */
function optionsOf(command: Command): Command["options"] {
  return command.parent === null ? command.options : [...command.options, ...optionsOf(command.parent)];
}

function isNamed(option: Command["options"][number], word: string): boolean {
  return option.long === word || option.short === word;
}
