/** The commands that are served, and Redis's errors for unknown names and wrong argument counts. */
import { NULL_STRING } from "./resp-value.js";
import type { RespValue } from "./resp-value.js";

type Arity = readonly [min: number, max: number];
const ANY = Infinity;

/** The number of arguments after the name. Subcommands are spelled as in Redis's errors. */
const ARITIES = {
  "acl|help": [0, 0],
  "acl|whoami": [0, 0],
  auth: [1, ANY],
  "client|caching": [1, 1],
  "client|getname": [0, 0],
  "client|getredir": [0, 0],
  "client|help": [0, 0],
  "client|id": [0, 0],
  "client|info": [0, 0],
  "client|no-evict": [1, 1],
  "client|reply": [1, 1],
  "client|setinfo": [2, 2],
  "client|setname": [1, 1],
  "client|tracking": [1, ANY],
  "client|trackinginfo": [0, 0],
  "command|count": [0, 0],
  "command|docs": [0, ANY],
  "command|help": [0, 0],
  "command|info": [0, ANY],
  "command|list": [0, 0],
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
  const container = /^(acl|client|command|sentinel)$/i.test(first) ? first.toLowerCase() : null;
  const [subcommand = container === "command" ? "info" : undefined, ...subcommandArgs] = rest;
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

/** The reply to COMMAND, with which some clients and shells start. It has names and arities, as no command takes a key. */
export function describeCommands(name: CommandName, args: readonly string[]): RespValue {
  const served = [...new Set(Object.keys(ARITIES).map((each) => each.replace(/\|.*/, "")))];
  if (name === "command|count") return served.length;
  if (name === "command|list") return served;
  const wanted = args.length === 0 ? served : args.map((each) => each.toLowerCase());
  if (name === "command|docs") {
    const docs = wanted.filter((each) => served.includes(each));
    return { record: Object.fromEntries(docs.map((each) => [each, { record: { group: "sentinel" } }])) };
  }
  return wanted.map((each) => {
    const [min, max]: Arity = isCommandName(each) ? ARITIES[each] : [each === "command" ? 0 : 1, ANY];
    const arity = min === max ? min + 1 : -(min + 1);
    return served.includes(each) ? [each, arity, [], 0, 0, 0, [], [], [], []] : NULL_STRING;
  });
}

export function subcommandHelp(container: string): RespValue {
  const subcommands = [...Object.keys(ARITIES), ...ALIASES.keys()]
    .filter((name) => name.startsWith(`${container}|`))
    .map((name) => name.slice(container.length + 1).toUpperCase());
  const title = `${container.toUpperCase()} <subcommand> [<arg> ...]. clusterduck serves these subcommands:`;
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
