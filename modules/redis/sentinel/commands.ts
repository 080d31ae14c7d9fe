/** Executes one client's commands: login and Pub/Sub here, subcommands elsewhere. */
import { NULL_STRING, OK } from "./resp-value.js";
import type { RespValue } from "./resp-value.js";
import { runAdminCommand } from "./admin-commands.js";
import type { SentinelOperations } from "./admin-commands.js";
import { announcementsOf, messagesFor } from "./announcements.js";
import { SENTINEL_NAME_MAX, isClientCommand, runClientCommand, setClientName } from "./client-commands.js";
import type { SentinelClient } from "./client-commands.js";
import { sentinelEventsOf } from "./known-clusters.js";
import type { Reachability } from "./port/reachability.js";
import type { SentinelAuth } from "./sentinel-auth.js";
import { REDIS_VERSION, infoReply } from "./info.js";
import type { ServerStats } from "./info.js";
import { matchesGlob } from "../../../common/redis/glob.js";
import { runQuery } from "./queries.js";
import type { SentinelView } from "./records.js";
import { describeCommands, isInteger, parseCommand, subcommandHelp } from "./syntax.js";
import type { AdminCommandName, ParsedCommand } from "./syntax.js";

export type SentinelContext = {
  readonly auth: SentinelAuth;
  readonly view: SentinelView;
  readonly reachability: Pick<Reachability, "check">;
  readonly stats: ServerStats;
  /** Null on agents, which are read-only. */
  readonly operations: SentinelOperations | null;
};

/** The Pub/Sub channels on which events are published (announcements.ts). */
const CHANNELS = ["+switch-master", "+slave", "+sdown", "-sdown", "+odown", "-odown"];
const SUBSCRIPTIONS_MAX = 100;
/** The queries that name servers, and whether the port checks those even while it has a quorum. */
const IS_ROUTINELY_CHECKED: Partial<Record<ParsedCommand["name"], boolean>> = {
  info: false,
  "sentinel|get-master-addr-by-name": false,
  "sentinel|masters": false,
  "sentinel|master": true,
  "sentinel|replicas": true,
};

/**
 * Executes one command and returns its replies. Validates in Redis's order: syntax, authentication, subscriber mode.
 */
export async function handleCommand(
  argv: readonly string[],
  client: SentinelClient,
  context: SentinelContext,
): Promise<readonly RespValue[]> {
  const command = parseCommand(argv);
  if ("error" in command) return [command];
  const { name, sentAs, args } = command;
  if (!client.isAuthenticated && !/^(auth|hello|quit)$/.test(name))
    return [{ error: "NOAUTH Authentication required." }];
  if (name === "subscribe" || name === "psubscribe")
    return [...subscribe(name, args, client), ...missedSwitch(client, context.view)];
  if (name === "unsubscribe" || name === "punsubscribe") return unsubscribe(name, args, client);
  if (isInSubscriberMode(client) && name !== "ping" && name !== "quit") {
    const allowed =
      "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
    return [{ error: `ERR Can't execute '${sentAs}': ${allowed}` }];
  }
  client.hasQueried ||= name === "info" || name.startsWith("sentinel|");
  const isRoutine = IS_ROUTINELY_CHECKED[name];
  if (isRoutine !== undefined)
    await context.reachability.check(name === "info" ? undefined : args[0], isRoutine);
  if (name === "sentinel|get-master-addr-by-name")
    client.lookedUp = context.view.clusters.all.find((each) => each.name === args[0]);
  return [await execute(name, args, client, context)];
}

function execute(
  name: Exclude<ParsedCommand["name"], `${string}subscribe`>,
  args: readonly string[],
  client: SentinelClient,
  context: SentinelContext,
): RespValue | Promise<RespValue> {
  const { auth, view, stats } = context;
  if (isClientCommand(name)) return runClientCommand(name, args, client);
  switch (name) {
    case "ping":
      return isInSubscriberMode(client) ? ["pong", args[0] ?? ""] : (args[0] ?? { status: "PONG" });
    case "hello":
      return hello(args, client, auth);
    case "auth":
      return authCommand(args, client, auth);
    case "acl|whoami":
      return auth.username;
    case "acl|help":
    case "command|help":
      return subcommandHelp(name.replace("|help", ""));
    case "command|count":
    case "command|docs":
    case "command|info":
    case "command|list":
      return describeCommands(name, args);
    case "quit":
      client.isClosing = true;
      return OK;
    case "publish":
      return { error: "ERR Only HELLO messages are accepted by Sentinel instances." };
    case "info":
      return infoReply(args, view, stats);
    case "role":
      return ["sentinel", view.clusters.all.map((each) => each.name)];
    case "sentinel|failover":
    case "sentinel|reset":
    case "sentinel|set":
      return runAdminIfAllowed(name, args, client, context);
    default:
      return runQuery(name, args, view, client.library);
  }
}

function runAdminIfAllowed(
  name: AdminCommandName,
  args: readonly string[],
  { from }: SentinelClient,
  { auth, view, operations }: SentinelContext,
): RespValue | Promise<RespValue> {
  const title = name.replace("|", " ").toUpperCase();
  if (operations === null)
    return { error: `NOPERM ${title} is not available on an agent. Send it to a coordinator` };
  if (auth.isDisabled)
    return {
      error: `NOPERM ${title} requires authentication. Set coordinator.sentinel.password_file in the configuration`,
    };
  return runAdminCommand(name, args, { view, operations, from });
}

async function hello(
  [version, ...options]: readonly string[],
  client: SentinelClient,
  auth: SentinelAuth,
): Promise<RespValue> {
  if (version !== undefined && !isInteger(version))
    return { error: "ERR Protocol version is not an integer or out of range" };
  const protocol = version === undefined ? client.protocol : Number(version);
  if (protocol !== 2 && protocol !== 3) return { error: "NOPROTO unsupported protocol version" };
  for (let at = 0; at < options.length; at++) {
    const [option = "", first = "", second = ""] = options.slice(at, at + 3);
    const length = /^auth$/i.test(option) ? 2 : /^setname$/i.test(option) ? 1 : 0;
    if (length === 0 || at + length >= options.length)
      return { error: `ERR Syntax error in HELLO option '${option}'` };
    const refusal = length === 2 ? await logIn(client, auth, second, first) : setClientName(first, client);
    if (refusal !== null) return refusal;
    at += length;
  }
  if (!client.isAuthenticated)
    return {
      error:
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time",
    };
  client.protocol = protocol;
  return {
    record: {
      server: "redis",
      version: REDIS_VERSION,
      proto: protocol,
      id: client.id,
      mode: "sentinel",
      modules: [],
    },
  };
}

async function authCommand(
  args: readonly string[],
  client: SentinelClient,
  auth: SentinelAuth,
): Promise<RespValue> {
  const [first = "", second] = args;
  if (args.length > 2) return { error: "ERR syntax error" };
  // Some clients recognise this text and continue without a password.
  if (second === undefined && auth.isDisabled)
    return {
      error:
        "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
    };
  return (await logIn(client, auth, second ?? first, second === undefined ? undefined : first)) ?? OK;
}

/** Authenticates the client. Returns the error reply, or null on success. */
async function logIn(
  client: SentinelClient,
  auth: SentinelAuth,
  password: string,
  username?: string,
): Promise<RespValue> {
  if (!(await auth.verify(password, username)))
    return { error: "WRONGPASS invalid username-password pair or user is disabled." };
  client.isAuthenticated = true;
  return null;
}

/** Jedis and rueidis ask for the primary, subscribe, and from then on follow only events. A failover can fall in between. */
function missedSwitch(client: SentinelClient, view: SentinelView): readonly RespValue[] {
  const { lookedUp } = client;
  const current = view.clusters.all.find(({ name }) => name === lookedUp?.name);
  const messages = (current === undefined ? [] : sentinelEventsOf(lookedUp, current))
    .flatMap((event) => (event.kind === "switched" ? announcementsOf(event, view) : []))
    .flatMap((announcement) => messagesFor(client, announcement));
  client.lookedUp = undefined;
  return messages;
}

function subscribe(kind: string, names: readonly string[], client: SentinelClient): readonly RespValue[] {
  const { channels, patterns } = client;
  if (
    countSubscriptions(client) + names.length > SUBSCRIPTIONS_MAX ||
    names.some((name) => name.length > SENTINEL_NAME_MAX)
  ) {
    client.isClosing = true;
    return [
      {
        error: `ERR Too many subscriptions, or a channel name is too long. The channels are ${CHANNELS.join(" ")}`,
      },
    ];
  }
  return names.map((name) => {
    if (kind === "subscribe") channels.add(name);
    else patterns.set(name, new Set(CHANNELS.filter((channel) => matchesGlob(name, channel))));
    return { push: [kind, name, countSubscriptions(client)] };
  });
}

function unsubscribe(kind: string, args: readonly string[], client: SentinelClient): readonly RespValue[] {
  const subscribed = kind === "unsubscribe" ? client.channels : client.patterns;
  const names = args.length === 0 ? [...subscribed.keys()] : args;
  if (names.length === 0) return [{ push: [kind, NULL_STRING, countSubscriptions(client)] }];
  return names.map((name) => {
    subscribed.delete(name);
    return { push: [kind, name, countSubscriptions(client)] };
  });
}

function countSubscriptions({ channels, patterns }: SentinelClient): number {
  return channels.size + patterns.size;
}

/** RESP3 marks messages as pushes, so only RESP2 restricts a subscribed connection. */
function isInSubscriberMode(client: SentinelClient): boolean {
  return client.protocol === 2 && countSubscriptions(client) > 0;
}
