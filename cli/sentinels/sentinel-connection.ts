import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import type { TlsOption } from "../../common/config/checks/common-options.js";
import { raceDeadline } from "../../common/async/deadline.js";
import { loadClientTls } from "../../common/tls/client-options.js";
import { parseAddress, formatAddress } from "../../common/model/address.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { ListedServer } from "./distinct-servers.js";
import type { Logins } from "./logins.js";
import type { MonitoredPrimary } from "./saved-settings.js";

const SETTINGS = ["down-after-milliseconds", "failover-timeout", "parallel-syncs"];
const REPLY_TIMEOUT_MS = 3_000;
const TIMED_OUT = Symbol("timed out");

type Fields = ReadonlyMap<string, string>;

/** A connection to a Redis Sentinel. Methods throw COMMAND_FAILED on an error reply or a timeout. */
export interface SentinelLink {
  readonly address: string;
  readonly tls: TlsOption;
  monitored(): Promise<readonly MonitoredPrimary[]>;
  /** Identifies the Sentinel under any address. Before Redis 6.2, this is its address. */
  id(): Promise<string>;
  /** The primary, followed by its replicas. */
  servers(name: string): Promise<readonly ListedServer[]>;
  /** The addresses of the other Sentinels that monitor this primary. */
  peers(name: string): Promise<readonly string[]>;
  /** Stops monitoring the primary, and with it this Sentinel's failovers. */
  remove(name: string): Promise<void>;
  /** Starts monitoring the primary with the given settings. */
  monitor(primary: MonitoredPrimary, login: Logins["redis"][string] | undefined): Promise<void>;
  close(): void;
}

/** Creates a link that connects at its first command. @throws ClusterduckError INVALID_ARGUMENT, CONFIG_UNREADABLE */
export async function connectSentinel(
  text: string,
  login: Logins["sentinel"],
  tlsForPort: (port: number) => TlsOption,
): Promise<SentinelLink> {
  const target = parseAddress(text);
  const address = formatAddress(target);
  if (target.kind === "unix")
    throw new ClusterduckError("INVALID_ARGUMENT", `Invalid Sentinel address ${address}: expected HOST:PORT`);
  const tls = tlsForPort(target.port);
  const material = await loadClientTls(tls, target);
  const client = new Redis(target.port, target.host, {
    ...login,
    ...(material === undefined ? {} : { tls: material }),
    lazyConnect: true,
    enableReadyCheck: false,
    retryStrategy: () => null,
    // The deadline of the first command covers connecting.
    connectTimeout: 0,
    maxRetriesPerRequest: 0,
  });
  let lastError = "";
  client.on("error", (error: Error) => (lastError = messageOf(error)));
  const send = async (...args: readonly (string | number)[]): Promise<unknown> => {
    try {
      const reply = await raceDeadline(
        systemClock,
        REPLY_TIMEOUT_MS,
        client.call("SENTINEL", ...args.map(String)),
        TIMED_OUT,
      );
      if (reply === TIMED_OUT) throw new Error("Command timed out");
      return reply;
    } catch (cause) {
      const isRefused = cause instanceof Error && cause.name === "ReplyError";
      const failure = isRefused
        ? `rejected SENTINEL ${args[0]}: ${messageOf(cause)}`
        : `does not respond: ${lastError || messageOf(cause)}`;
      const hint = isRefused
        ? "If it needs a password, pass its configuration file with --sentinel-conf FILE"
        : connectionHint(lastError, tls);
      throw new ClusterduckError("COMMAND_FAILED", `Sentinel ${address} ${failure}`, { cause, hint });
    }
  };
  const records = async (...args: readonly string[]): Promise<readonly Fields[]> =>
    ((await send(...args)) as readonly (readonly string[])[]).map(fieldsOf);
  return {
    address,
    tls,
    monitored: async () => (await records("masters")).map(toMonitored),
    id: () => send("myid").then(String, () => address),
    servers: async (name) => {
      const primary = (await records("masters")).filter((fields) => fields.get("name") === name);
      return [...primary, ...(await records("replicas", name))].map(toListedServer);
    },
    peers: async (name) => (await records("sentinels", name)).map(addressOf),
    remove: async (name) => void (await send("remove", name)),
    monitor: async ({ name, host, port, quorum, settings }, redis) => {
      await send("monitor", name, host, port, quorum);
      const options = Object.entries({ ...settings, ...redis }).flat();
      if (options.length > 0) await send("set", name, ...options);
    },
    close: () => client.disconnect(),
  };
}

function connectionHint(lastError: string, tls: TlsOption): string {
  if (/ECONNREFUSED|UNREACH|ENOTFOUND/.test(lastError) || (tls === false && /ETIMEDOUT/.test(lastError)))
    return "Start this Sentinel, or run SENTINEL RESET NAME on each of the others so that they forget it";
  if (tls === false) return "If it uses TLS, pass --sentinel-conf FILE, or --tls with --tls-ca FILE";
  return /altnames|does not match/.test(lastError)
    ? "Unlike Redis, clusterduck verifies host names. Pass --tls-server-name NAME with a name from the certificate"
    : "Check that this port uses TLS, and that --tls-ca, --tls-cert and --tls-key are correct";
}

function fieldsOf(flat: readonly string[]): Fields {
  return new Map(flat.flatMap((field, at) => (at % 2 === 0 ? [[field, flat[at + 1] ?? ""] as const] : [])));
}

function addressOf(fields: Fields): string {
  return formatAddress({ kind: "tcp", host: fields.get("ip") ?? "", port: Number(fields.get("port")) });
}

function toListedServer(fields: Fields): ListedServer {
  const isDown = /s_down|disconnected/.test(fields.get("flags") ?? "");
  return { addr: addressOf(fields), runId: fields.get("runid") ?? "", isDown };
}

function toMonitored(fields: Fields): MonitoredPrimary {
  return {
    name: fields.get("name") ?? "",
    host: fields.get("ip") ?? "",
    port: Number(fields.get("port")),
    quorum: Number(fields.get("quorum")),
    flags: fields.get("flags") ?? "",
    settings: Object.fromEntries(
      SETTINGS.flatMap((name) => {
        const value = fields.get(name);
        return value === undefined ? [] : [[name, value] as const];
      }),
    ),
  };
}
