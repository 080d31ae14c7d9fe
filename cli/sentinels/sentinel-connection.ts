import { randomUUID } from "node:crypto";

import type { TlsOption } from "../../common/config/checks/common-options.js";
import { ClusterduckError, tryOr } from "../../common/errors.js";
import { canonicalAddress, formatAddress } from "../../common/model/address.js";
import { parseInfo } from "../../common/redis/info-text.js";
import { SCRIPT_OPTIONS } from "./carry-over.js";
import type { ListedServer } from "./distinct-servers.js";
import type { RedisLogin } from "./logins.js";
import { errorReplyOf, isAccessDenied, openClient } from "./resp-client.js";
import type { RespClient, RespTarget } from "./resp-client.js";
import type { MonitoredPrimary } from "./saved-settings.js";
import type { Obstacle } from "./steps.js";

const NOT_SAVED = /Failed to save config/;
const SETTINGS = ["down-after-milliseconds", "failover-timeout", "parallel-syncs"];

/** A primary, a replica or another Sentinel, as one Sentinel lists it. A Sentinel's `runId` is its `myid`. */
export type ListedInstance = ListedServer & {
  readonly name: string;
  readonly fields: ReadonlyMap<string, string>;
};

/** A connection to a Redis Sentinel. Methods throw COMMAND_FAILED on an error reply or a timeout. */
export interface SentinelLink extends RespTarget {
  /** The ID under which other Sentinels list it. Empty before Redis 6.2. */
  readonly id: string;
  /** Identifies the process. `id` does not, because a copied sentinel.conf has the same `myid`. */
  readonly runId: string;
  primaries(): Promise<readonly ListedInstance[]>;
  replicas(name: string): Promise<readonly ListedInstance[]>;
  peers(name: string): Promise<readonly ListedInstance[]>;
  /** Sends a subcommand of SENTINEL. */
  send(...args: readonly string[]): Promise<unknown>;
  close(): void;
}

export type SentinelAccess = {
  readonly logins: readonly RedisLogin[];
  /** False also verifies that the Sentinel would accept changes. */
  readonly isReadOnly: boolean;
};

/** Connects with the first login that has the rights, or without one. @throws ClusterduckError */
export async function connectSentinel(
  address: string,
  tls: TlsOption,
  { logins, isReadOnly }: SentinelAccess,
): Promise<SentinelLink> {
  const denials: unknown[] = [];
  for (const login of [...logins, {}]) {
    let client: RespClient | undefined;
    try {
      client = await openClient("Sentinel", { address, tls, login });
      const link = await identify(client, { address, tls, login });
      if (!isReadOnly) await requireWritable(link);
      return link;
    } catch (thrown) {
      client?.close();
      if (!isAccessDenied(thrown)) throw thrown;
      denials.push(thrown);
    }
  }
  throw denials.find((each) => errorReplyOf(each).startsWith("NOPERM")) ?? denials[0];
}

async function identify(client: RespClient, target: RespTarget): Promise<SentinelLink> {
  const { address } = target;
  const info = parseInfo(
    await client.send("INFO", "server").then(String, ignoring(/^(NOPERM|ERR unknown)/i)),
  );
  if (info.size > 0 && info.get("redis_mode") !== "sentinel")
    throw new ClusterduckError("COMMAND_FAILED", `${address} is a Redis server, not a Sentinel`, {
      hint: "Use the address of a Sentinel. Its default port is 26379",
    });
  // Every Redis and Valkey reports this field, and no version of clusterduck does.
  if (info.size > 0 && !info.has("process_id"))
    throw new ClusterduckError(
      "CONFLICT",
      `${address} is a Sentinel endpoint of clusterduck, not a Sentinel`,
      "Use the address of a real Sentinel. To run one on this port, first move agent.sentinel or coordinator.sentinel to another port",
    );
  const send: SentinelLink["send"] = (...args) => {
    const reply = client.send("SENTINEL", ...args);
    // Sentinel applies a change even if it cannot save it. `savingFailures` reports that beforehand.
    return args[0] === "flushconfig" ? reply : reply.catch(ignoring(NOT_SAVED));
  };
  const entries = async (...args: readonly string[]): Promise<readonly ListedInstance[]> =>
    ((await send(...args)) as readonly (readonly string[])[]).map(toEntry);
  await entries("masters");
  const id = await send("myid").then(String, ignoring(/^(NOPERM|ERR unknown)/i));
  return {
    ...target,
    id,
    runId: info.get("run_id") ?? (id || address),
    primaries: () => entries("masters"),
    replicas: (name) => entries("replicas", name),
    peers: (name) => entries("sentinels", name),
    send,
    close: () => client.close(),
  };
}

/** Sentinel applies its ACL before it rejects the unknown name or the quorum of 0, so these probes change no setting. */
async function requireWritable(link: SentinelLink): Promise<void> {
  const name = randomUUID();
  for (const probe of [
    ["remove", name],
    ["set", name, "quorum", "0"],
    ["monitor", name, "127.0.0.1", "0", "0"],
  ])
    await link.send(...probe).catch(ignoring(/^ERR/));
}

/** Makes each Sentinel rewrite its file, to find those that cannot. @throws ClusterduckError */
export async function savingFailures(sentinels: readonly SentinelLink[]): Promise<readonly Obstacle[]> {
  const failures: Obstacle[] = [];
  for (const link of sentinels)
    await link
      .send("flushconfig")
      .catch(ignoring(/^NOPERM/))
      .catch((thrown: unknown) => {
        if (!NOT_SAVED.test(errorReplyOf(thrown))) throw thrown;
        failures.push({
          message: `Sentinel ${link.address} cannot save its sentinel.conf, so its next restart would undo the change`,
          hint: "Let Sentinel write that file and its directory. In a container, mount the directory instead of the file",
        });
      });
  return failures;
}

/** Stops monitoring the primary, and with it this Sentinel's failovers. */
export async function stopMonitoring(link: SentinelLink, name: string): Promise<void> {
  await link.send("remove", name).catch(ignoring(/No such (master|primary)/i));
}

function ignoring(reply: RegExp): (thrown: unknown) => string {
  return (thrown) => {
    if (reply.test(errorReplyOf(thrown))) return "";
    throw thrown;
  };
}

/** The canonical form of an address that Sentinel reports. An obsolete entry has port 0, and stays as it is. */
export function reportedAddress(host = "", port: string | number = 0): string {
  const text = formatAddress({ kind: "tcp", host, port: Number(port) });
  return tryOr(() => canonicalAddress(text), text);
}

function toEntry(flat: readonly string[]): ListedInstance {
  const fields = new Map(
    flat.flatMap((field, at) => (at % 2 === 0 ? [[field, flat[at + 1] ?? ""] as const] : [])),
  );
  return {
    name: fields.get("name") ?? "",
    addr: reportedAddress(fields.get("ip"), fields.get("port")),
    runId: fields.get("runid") ?? "",
    isDown: /s_down|disconnected/.test(fields.get("flags") ?? ""),
    fields,
  };
}

export function toMonitored({ name, fields }: ListedInstance): MonitoredPrimary {
  return {
    name,
    host: fields.get("ip") ?? "",
    port: Number(fields.get("port")),
    quorum: Number(fields.get("quorum")),
    flags: fields.get("flags") ?? "",
    settings: Object.fromEntries([...fields].filter(([key]) => SETTINGS.includes(key))),
    options: [...fields].filter(([key]) => SCRIPT_OPTIONS.includes(key)),
  };
}
