/** The CLIENT subcommands that concern the caller's own connection. A Sentinel has no keys, so tracking only has to be accepted. */
import { NULL_STRING, OK } from "./resp-value.js";
import type { RespValue, RespVersion } from "./resp-value.js";
import type { MasterGroup } from "./known-clusters.js";
import { subcommandHelp } from "./syntax.js";
import type { CommandName } from "./syntax.js";

/** The state of one connection. */
export type SentinelClient = {
  readonly id: number;
  /** The peer's address. */
  readonly from: string;
  protocol: RespVersion;
  /** Set by CLIENT SETNAME. */
  name: string;
  /** Set by CLIENT SETINFO LIB-NAME. */
  library: string;
  /** Set by CLIENT TRACKING. Null while it is off. */
  tracking: Tracking | null;
  /** The number of commands, including the current one, that CLIENT REPLY leaves without a reply. */
  mutedCommands: number;
  readonly channels: Set<string>;
  /** Each pattern with the channels it matches, so that publishing needs no pattern matching. */
  readonly patterns: Map<string, ReadonlySet<string>>;
  isAuthenticated: boolean;
  /** The client has sent INFO or a SENTINEL subcommand. */
  hasQueried: boolean;
  /** The cluster as it was when the client last asked for its primary. Cleared when the client subscribes. */
  lookedUp: MasterGroup | undefined;
  /** The connection closes after the next reply. */
  isClosing: boolean;
};

type Tracking = { readonly flags: Set<string>; readonly prefixes: string[]; redirect: number };
export type ClientCommandName = Extract<CommandName, `client|${string}`>;

/** The maximum length of a channel, pattern or client name, in characters. */
export const SENTINEL_NAME_MAX = 200;
const SYNTAX_ERROR = { error: "ERR syntax error" };
const MUTED_COMMANDS: ReadonlyMap<string, number> = new Map([
  ["on", 0],
  ["skip", 2],
  ["off", Infinity],
]);

export function newSentinelClient(
  known: Pick<SentinelClient, "id" | "from" | "isAuthenticated">,
): SentinelClient {
  return {
    ...known,
    protocol: 2,
    name: "",
    library: "",
    tracking: null,
    mutedCommands: 0,
    channels: new Set(),
    patterns: new Map(),
    hasQueried: false,
    lookedUp: undefined,
    isClosing: false,
  };
}

export function isClientCommand(name: CommandName): name is ClientCommandName {
  return name.startsWith("client|");
}

export function runClientCommand(
  name: ClientCommandName,
  [first = "", ...rest]: readonly string[],
  client: SentinelClient,
): RespValue {
  const mode = first.toLowerCase();
  const { tracking } = client;
  switch (name) {
    case "client|id":
      return client.id;
    case "client|getname":
      return client.name === "" ? NULL_STRING : client.name;
    case "client|setname":
      return setClientName(first, client) ?? OK;
    case "client|setinfo":
      if (mode === "lib-name") client.library = rest.join().slice(0, SENTINEL_NAME_MAX);
      return /^lib-(name|ver)$/.test(mode) ? OK : { error: `ERR Unrecognized option '${first}'` };
    case "client|info":
      return `id=${client.id} addr=${client.from} name=${client.name} db=0 sub=${client.channels.size} psub=${client.patterns.size} resp=${client.protocol}\n`;
    case "client|no-evict":
      return /^(on|off)$/.test(mode) ? OK : SYNTAX_ERROR;
    case "client|reply":
      client.mutedCommands = MUTED_COMMANDS.get(mode) ?? client.mutedCommands;
      return MUTED_COMMANDS.has(mode) ? OK : SYNTAX_ERROR;
    case "client|tracking":
      return setTracking(mode, rest, client);
    case "client|caching":
      if (tracking !== null) return /^(yes|no)$/.test(mode) ? OK : SYNTAX_ERROR;
      return {
        error:
          "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
      };
    case "client|getredir":
      return tracking?.redirect ?? -1;
    case "client|trackinginfo": {
      const { flags = ["off"], redirect = -1, prefixes = [] } = tracking ?? {};
      return { record: { flags: { set: [...flags] }, redirect, prefixes } };
    }
    case "client|help":
      return subcommandHelp("client");
  }
}

/** Returns the error reply, or null on success. */
export function setClientName(name: string, client: SentinelClient): RespValue {
  if (/[^!-~]/.test(name))
    return { error: "ERR Client names cannot contain spaces, newlines or special characters." };
  client.name = name.slice(0, SENTINEL_NAME_MAX);
  return null;
}

function setTracking(mode: string, options: readonly string[], client: SentinelClient): RespValue {
  const tracking: Tracking = { flags: new Set([mode]), prefixes: [], redirect: 0 };
  for (let at = 0; at < options.length; at++) {
    const option = options[at]?.toLowerCase() ?? "";
    const value = /^(prefix|redirect)$/.test(option) ? options[++at] : undefined;
    if (/^(bcast|optin|optout|noloop)$/.test(option)) tracking.flags.add(option);
    else if (option === "prefix" && value !== undefined) tracking.prefixes.push(value);
    else if (/^\d{1,15}$/.test(value ?? "")) tracking.redirect = Number(value);
    else return SYNTAX_ERROR;
  }
  if (!/^(on|off)$/.test(mode)) return SYNTAX_ERROR;
  client.tracking = mode === "on" ? tracking : null;
  return OK;
}
