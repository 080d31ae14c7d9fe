/** The commands that are served, and Redis's errors for unknown names and wrong argument counts. */
import type { RespValue } from "./resp-value.js";

type Arity = readonly [min: number, max: number];
const ANY = Infinity;

/** The number of arguments after the name. Subcommands are spelled as in Redis's errors. */
const ARITIES = {
  auth: [1, ANY],
  "client|getname": [0, 0],
  "client|id": [0, 0],
  "client|setinfo": [2, 2],
  "client|setname": [1, 1],
  hello: [0, ANY],
  info: [0, ANY],
  ping: [0, 1],
  psubscribe: [1, ANY],
  publish: [2, 2],
  punsubscribe: [0, ANY],
  quit: [0, ANY],
  role: [0, 0],
  "sentinel|ckquorum": [1, 1],
  "sentinel|config": [1, ANY],
  // Valkey 9 accepts COORDINATED after the name.
  "sentinel|failover": [1, 2],
  "sentinel|flushconfig": [0, 0],
  "sentinel|get-master-addr-by-name": [1, 1],
  "sentinel|help": [0, 0],
  "sentinel|is-master-down-by-addr": [4, 4],
  "sentinel|master": [1, 1],
  "sentinel|masters": [0, 0],
  "sentinel|myid": [0, 0],
  "sentinel|pending-scripts": [0, 0],
  "sentinel|replicas": [1, 1],
  "sentinel|reset": [1, 1],
  "sentinel|sentinels": [1, 1],
  "sentinel|set": [3, ANY],
  subscribe: [1, ANY],
  unsubscribe: [0, ANY],
} as const satisfies Readonly<Record<string, Arity>>;

export type CommandName = keyof typeof ARITIES;
/** The subcommands that change something. */
export type AdminCommandName = "sentinel|failover" | "sentinel|reset" | "sentinel|set";

/** Alternative subcommand names: Valkey's, and SLAVES from before Redis 5. */
const ALIASES: ReadonlyMap<string, CommandName> = new Map([
  ["sentinel|get-primary-addr-by-name", "sentinel|get-master-addr-by-name"],
  ["sentinel|is-primary-down-by-addr", "sentinel|is-master-down-by-addr"],
  ["sentinel|primaries", "sentinel|masters"],
  ["sentinel|primary", "sentinel|master"],
  ["sentinel|slaves", "sentinel|replicas"],
]);

export type ParsedCommand = {
  readonly name: CommandName;
  /** The name before aliases were resolved, for errors. */
  readonly sentAs: string;
  readonly args: readonly string[];
};

/** Redis quotes at most this many characters of a request in an error. */
const QUOTED_MAX = 128;

export function parseCommand([first = "", ...rest]: readonly string[]):
  | ParsedCommand
  | { readonly error: string } {
  const container = /^(sentinel|client)$/i.test(first) ? first.toLowerCase() : null;
  const [subcommand, ...subcommandArgs] = rest;
  if (container !== null && subcommand === undefined) return wrongArity(container);
  const sentAs = (container === null ? first : `${container}|${subcommand}`).toLowerCase();
  const name = ALIASES.get(sentAs) ?? sentAs;
  if (!isCommandName(name) || first.includes("|")) {
    if (container === null) return unknownCommand(first, rest);
    const quoted = subcommand?.slice(0, QUOTED_MAX);
    return { error: `ERR unknown subcommand '${quoted}'. Try ${container.toUpperCase()} HELP.` };
  }
  const args = container === null ? rest : subcommandArgs;
  const [min, max] = ARITIES[name];
  return args.length < min || args.length > max ? wrongArity(sentAs) : { name, sentAs, args };
}

export function sentinelHelp(): RespValue {
  const subcommands = [...Object.keys(ARITIES), ...ALIASES.keys()]
    .filter((name) => name.startsWith("sentinel|"))
    .map((name) => name.slice("sentinel|".length).toUpperCase());
  const title = "SENTINEL <subcommand> [<arg> ...]. clusterduck serves these subcommands:";
  return [title, ...subcommands.sort()].map((status) => ({ status }));
}

export function isInteger(text: string): boolean {
  return /^(0|-?[1-9]\d{0,17})$/.test(text);
}

function isCommandName(name: string): name is CommandName {
  return Object.hasOwn(ARITIES, name);
}

function wrongArity(name: string): { readonly error: string } {
  return { error: `ERR wrong number of arguments for '${name}' command` };
}

function unknownCommand(name: string, args: readonly string[]): { readonly error: string } {
  let quoted = "";
  for (const arg of args)
    if (quoted.length < QUOTED_MAX) quoted += `'${arg.slice(0, QUOTED_MAX - quoted.length)}' `;
  return { error: `ERR unknown command '${name.slice(0, QUOTED_MAX)}', with args beginning with: ${quoted}` };
}
