/** Collects what the readiness checks need to know from the Redis servers of a cluster. Changes nothing. */
import { lookup } from "node:dns/promises";
import type { Clock } from "../../../common/async/clock.js";
import { raceDeadline } from "../../../common/async/deadline.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { messageOf } from "../../../common/errors.js";
import { probePermissions, queryPermissions } from "../client/acl-probe.js";
import type { Permissions } from "../client/acl-probe.js";
import { endpointLoader } from "../../../common/redis/endpoint.js";
import { parseInfo, numberOf } from "../../../common/redis/info-text.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import type { RedisConnection, RedisEndpoint, RedisSocket } from "../../../common/redis/resp/connection.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import { HELLO_CHANNEL, listenToSentinels } from "../../../common/redis/sentinel-hellos.js";
import { TIMEOUT_MS, isLoginRejection, withConnection } from "./connection.js";
import { replicationLoginTester } from "./replication-login.js";
import type { ReplicationLogin } from "./replication-login.js";
import { isOlderThan } from "./server-version.js";

const SETTINGS = [
  "replica-read-only",
  "replica-serve-stale-data",
  "replica-announce-ip",
  "replica-announce-port",
  "save",
  "appendonly",
  "appendfsync",
  "no-appendfsync-on-rewrite",
  "databases",
  "replica-ignore-maxmemory",
  "proto-max-bulk-len",
  "client-query-buffer-limit",
  "tls-replication",
  "repl-diskless-load",
  "rdb-version-check",
  "aclfile",
  "masteruser",
  "masterauth",
] as const;

export type InspectedServer = {
  readonly addr: string;
  /** The Redis user of the cluster's health checks. */
  readonly user: string;
  /** All sections. */
  readonly info: InfoFields;
  /** The version of each loaded module. */
  readonly modules: Readonly<Record<string, number>>;
  /** How the node's address is reached. */
  readonly transport: "tcp" | "tls" | "unix";
  readonly rights: Permissions;
  /** The values from CONFIG GET. Empty if that command is denied. */
  readonly settings: Readonly<Partial<Record<(typeof SETTINGS)[number], string>>>;
  /** `replica-announce-ip` is set and names another host than `addr` does. */
  readonly announcesOtherHost: boolean;
  /** From `countHelloSubscribers`. */
  readonly helloSubscribers: number | null;
  /** Whether this server could log in to each other node as its replica. */
  readonly replicationLogin: ReplicationLogin;
};

export type UninspectedServer = {
  readonly addr: string;
  readonly user: string;
  readonly error: string;
  /** The server responds, but rejects the login or INFO. */
  readonly isDenied: boolean;
};

export type Inspection = {
  readonly servers: readonly InspectedServer[];
  readonly uninspected: readonly UninspectedServer[];
  readonly sentinels: SentinelPresence;
};

export type InspectOptions = {
  /** With `connect_by: ip`: where to connect, and which process to expect there, by node address. */
  readonly routes?: Readonly<Record<string, string>>;
  readonly runIds?: ReadonlyMap<string, string | undefined>;
  readonly checks: readonly CheckConfig[];
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** No command that can change a server is sent, not even as a probe. */
  readonly isReadOnly?: boolean;
  /** An earlier inspection. Commands that were denied then are not probed again. */
  readonly earlier?: Inspection | undefined;
};

type ProbedServer = Omit<InspectedServer, "replicationLogin"> & {
  readonly endpoint: RedisEndpoint;
  /** The password that the server accepted. Undefined if it needs none. */
  readonly password: string | undefined;
};

export async function inspectCluster(addrs: readonly string[], options: InspectOptions): Promise<Inspection> {
  const results = await Promise.all(addrs.map((addr) => inspectServer(addr, options)));
  const inspected = results.filter((result) => "info" in result);
  const testLogin = replicationLoginTester(inspected, options);
  const servers = inspected.map(async (own): Promise<InspectedServer> => {
    const { endpoint: _endpoint, password: _password, ...server } = own;
    const { masterauth: _secret, ...settings } = server.settings;
    return { ...server, settings, replicationLogin: await testLogin(own) };
  });
  const sentinels = await findSentinels(inspected, options, options.earlier?.sentinels);
  return {
    sentinels,
    servers: await Promise.all(servers),
    uninspected: results.filter((result) => "error" in result),
  };
}

async function inspectServer(
  addr: string,
  options: InspectOptions,
): Promise<ProbedServer | UninspectedServer> {
  let user = "default";
  try {
    const endpoint = await endpointLoader(options.checks, addr, options.routes?.[addr])();
    user = endpoint.username ?? user;
    const found = await withConnection(endpoint, options, async (connection) => {
      const text = String(await connection.send("INFO", ["all"]));
      const info = parseInfo(text);
      const expected = options.runIds?.get(addr);
      if (expected !== undefined && expected !== info.get("run_id"))
        throw new Error("the server at this address is not the one that the node's agent reports");
      const known = options.earlier?.servers.find((server) => server.addr === addr);
      const earlier = known?.info.get("run_id") === info.get("run_id") ? known?.rights : undefined;
      const mayRead = earlier === undefined || Object.keys(known?.settings ?? {}).length > 0;
      const settings = mayRead ? await readSettings(connection, info) : {};
      return {
        info,
        modules: modulesOf(text),
        settings,
        helloSubscribers: await countHelloSubscribers(connection, info, known?.helloSubscribers !== null),
        rights: await (options.isReadOnly === true
          ? queryPermissions(connection, user, earlier)
          : probePermissions(connection, earlier)),
        password: connection.password,
      };
    });
    const announcesOtherHost = await isOtherHost(
      found.settings["replica-announce-ip"] ?? "",
      endpoint,
      options,
    );
    const transport = endpoint.address.kind === "unix" ? "unix" : endpoint.tls === undefined ? "tcp" : "tls";
    return { ...found, addr, user, endpoint, transport, announcesOtherHost };
  } catch (thrown) {
    return { addr, user, error: messageOf(thrown), isDenied: isLoginRejection(thrown) };
  }
}

/** All modules share one field name, so `parseInfo` keeps only the last. */
function modulesOf(infoText: string): InspectedServer["modules"] {
  const lines = [...infoText.matchAll(/^module:name=([^,]+),ver=(\d+)/gm)];
  return Object.fromEntries(lines.map(([, name = "", version]) => [name, Number(version)] as const));
}

async function readSettings(
  connection: RedisConnection,
  info: InfoFields,
): Promise<InspectedServer["settings"]> {
  const read = async (names: readonly string[]): Promise<(readonly [string, string])[]> => {
    const reply = await connection.send("CONFIG", ["GET", ...names]).catch((thrown: unknown) => {
      if (!(thrown instanceof ReplyError)) throw thrown;
    });
    const words = Array.isArray(reply) ? reply.map(String) : [];
    return words.flatMap((name, at) => (at % 2 === 0 ? [[name, words[at + 1] ?? ""] as const] : []));
  };
  // Redis before 7.0 takes one name per command.
  const batches = isOlderThan(info, 7, 0) ? SETTINGS.map((name) => [name]) : [SETTINGS];
  return Object.fromEntries((await Promise.all(batches.map(read))).flat());
}

/** A name that does not resolve in time counts as another host. */
async function isOtherHost(
  announced: string,
  { address }: RedisEndpoint,
  { clock }: InspectOptions,
): Promise<boolean> {
  if (announced === "" || address.kind !== "tcp" || announced === address.host) return false;
  const resolve = async (host: string): Promise<readonly string[]> => {
    const found = await lookup(host, { all: true }).catch(() => []);
    return found.map((each) => each.address);
  };
  const overlap = Promise.all([resolve(announced), resolve(address.host)]).then(([left, right]) =>
    left.some((ip) => right.includes(ip)),
  );
  return !(await raceDeadline(clock, TIMEOUT_MS, overlap, false));
}

// Finds out whether Sentinels monitor a cluster's servers, with whichever rights the Redis user has.

/** `address` is that of one Sentinel, if it could be heard. `denied`: the user lacks the rights to find out. */
type SentinelPresence =
  | { readonly kind: "found"; readonly address: string | null }
  | { readonly kind: "none" | "denied" | "unknown" };

/** Sentinels publish every two seconds. */
const LISTEN_MS = 3_500;

/** How many clients subscribe to the Sentinels' channel. Null if the user may not ask. @throws ConnectionError */
async function countHelloSubscribers(
  redis: RedisSocket,
  info: InfoFields,
  mayAsk: boolean,
): Promise<number | null> {
  if ((numberOf(info, "pubsub_channels") ?? 0) === 0) return 0;
  if (!mayAsk) return null;
  const reply = await redis.send("PUBSUB", ["NUMSUB", HELLO_CHANNEL]).catch((thrown: unknown) => {
    if (!(thrown instanceof ReplyError)) throw thrown;
  });
  return Array.isArray(reply) ? Number(reply[1]) : null;
}

/** @param earlier An earlier result. A subscription that was denied then is not tried again. */
async function findSentinels(
  servers: readonly { readonly addr: string; readonly helloSubscribers: number | null }[],
  { checks, clock, signal }: InspectOptions,
  earlier: SentinelPresence | undefined,
): Promise<SentinelPresence> {
  const suspects = servers.filter(({ helloSubscribers }) => helloSubscribers !== 0);
  if (suspects.length === 0) return { kind: servers.length === 0 ? "unknown" : "none" };
  // A subscriber may be our own, unless our user cannot subscribe.
  const withoutListening: SentinelPresence = suspects.some(
    ({ helloSubscribers }) => helloSubscribers !== null,
  )
    ? { kind: "found", address: null }
    : { kind: "denied" };
  if (earlier?.kind === "denied" || (earlier?.kind === "found" && earlier.address === null))
    return withoutListening;
  const done = new AbortController();
  const stop = (): void => done.abort();
  const cancel = clock.deadline(LISTEN_MS, stop);
  signal.addEventListener("abort", stop);
  const heard: string[] = [];
  const onHello = ({ sentinel }: { readonly sentinel: string }): void => {
    heard.push(sentinel);
    stop();
  };
  const results = await Promise.all(
    suspects.map(({ addr }) => listenToSentinels({ addr, checks, onHello, signal: done.signal })),
  );
  cancel();
  signal.removeEventListener("abort", stop);
  if (heard[0] !== undefined) return { kind: "found", address: heard[0] };
  if (results.includes("denied")) return withoutListening;
  return { kind: results.includes("stopped") ? "none" : "unknown" };
}
