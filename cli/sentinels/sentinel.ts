import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import type { TlsOption } from "../../common/config/checks/parts.js";
import { raceDeadline } from "../../common/async/deadline.js";
import { loadTls } from "../../common/tls/client-options.js";
import { parseAddress, formatAddress } from "../../common/model/address.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logins } from "./logins.js";

/** What a Sentinel says of a primary that it watches. */
export type Monitored = {
  readonly name: string;
  /** Of the primary. */
  readonly host: string;
  readonly port: number;
  readonly quorum: number;
  readonly flags: string;
  /** As `SENTINEL SET` takes them. */
  readonly settings: Readonly<Record<string, string>>;
};

const SETTINGS = ["down-after-milliseconds", "failover-timeout", "parallel-syncs"];
const ANSWER_MS = 3_000;
const TIMED_OUT = Symbol("timed out");

type Fields = ReadonlyMap<string, string>;

/** A running Redis Sentinel. Methods throw ClusterduckError COMMAND_FAILED with what it says, or that it does not answer. */
export interface Sentinel {
  readonly address: string;
  readonly tls: TlsOption;
  monitored(): Promise<readonly Monitored[]>;
  /** Addresses. */
  replicas(name: string): Promise<readonly string[]>;
  /** Addresses of those that watch the same primary. */
  others(name: string): Promise<readonly string[]>;
  /** It forgets the primary, and never fails over again. */
  remove(name: string): Promise<void>;
  /** It watches the primary again, as it did. */
  monitor(primary: Monitored, login: Logins["redis"][string] | undefined): Promise<void>;
  close(): void;
}

/** @throws ClusterduckError INVALID_ARGUMENT, CONFIG_UNREADABLE */
export async function connectSentinel(
  text: string,
  login: Logins["sentinel"],
  tlsAt: (port: number) => TlsOption,
): Promise<Sentinel> {
  const where = parseAddress(text);
  const address = formatAddress(where);
  if (where.kind === "unix")
    throw new ClusterduckError("INVALID_ARGUMENT", `Invalid Sentinel address ${address}: expected HOST:PORT`);
  const tls = tlsAt(where.port);
  const material = await loadTls(tls, where);
  const client = new Redis(where.port, where.host, {
    ...login,
    ...(material === undefined ? {} : { tls: material }),
    lazyConnect: true,
    enableReadyCheck: false,
    retryStrategy: () => null,
    // The deadline of the first command covers connecting.
    connectTimeout: 0,
    maxRetriesPerRequest: 0,
  });
  let problem = "";
  client.on("error", (error: Error) => (problem = messageOf(error)));
  const ask = async (...args: readonly (string | number)[]): Promise<unknown> => {
    try {
      const reply = await raceDeadline(
        systemClock,
        ANSWER_MS,
        client.call("SENTINEL", ...args.map(String)),
        TIMED_OUT,
      );
      if (reply === TIMED_OUT) throw new Error("Command timed out");
      return reply;
    } catch (cause) {
      const isRefused = cause instanceof Error && cause.name === "ReplyError";
      const says = isRefused
        ? `rejected SENTINEL ${args[0]}: ${messageOf(cause)}`
        : `does not respond: ${problem || messageOf(cause)}`;
      const hint = isRefused
        ? "If it needs a password, pass its configuration file with --sentinel-conf FILE"
        : connectionHint(problem, tls);
      throw new ClusterduckError("COMMAND_FAILED", `Sentinel ${address} ${says}`, { cause, hint });
    }
  };
  const records = async (...args: readonly string[]): Promise<readonly Fields[]> =>
    ((await ask(...args)) as readonly (readonly string[])[]).map(fieldsOf);
  return {
    address,
    tls,
    monitored: async () => (await records("masters")).map(toMonitored),
    replicas: async (name) => (await records("replicas", name)).map(placeOf),
    others: async (name) => (await records("sentinels", name)).map(placeOf),
    remove: async (name) => void (await ask("remove", name)),
    monitor: async ({ name, host, port, quorum, settings }, redis) => {
      await ask("monitor", name, host, port, quorum);
      const wanted = Object.entries({ ...settings, ...redis }).flat();
      if (wanted.length > 0) await ask("set", name, ...wanted);
    },
    close: () => client.disconnect(),
  };
}

function connectionHint(problem: string, tls: TlsOption): string {
  if (/ECONNREFUSED|UNREACH|ENOTFOUND/.test(problem) || (tls === false && /ETIMEDOUT/.test(problem)))
    return "Start this Sentinel, or run SENTINEL RESET NAME on each of the others so that they forget it";
  if (tls === false) return "If it uses TLS, pass --sentinel-conf FILE, or --tls with --tls-ca FILE";
  return /altnames|does not match/.test(problem)
    ? "Unlike Redis, clusterduck verifies host names. Pass --tls-server-name NAME with a name from the certificate"
    : "Check that this port uses TLS, and that --tls-ca, --tls-cert and --tls-key are correct";
}

function fieldsOf(flat: readonly string[]): Fields {
  return new Map(flat.flatMap((field, at) => (at % 2 === 0 ? [[field, flat[at + 1] ?? ""] as const] : [])));
}

function placeOf(fields: Fields): string {
  return formatAddress({ kind: "tcp", host: fields.get("ip") ?? "", port: Number(fields.get("port")) });
}

function toMonitored(fields: Fields): Monitored {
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
