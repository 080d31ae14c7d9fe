/** Reads from the Redis servers what Sentinel does not report. Best effort: duckctl's host may not reach them. */
import { setTimeout as delay } from "node:timers/promises";
import { messageOf } from "../../common/errors.js";
import { parseInfo } from "../../common/redis/info-text.js";
import type { InfoFields } from "../../common/redis/info-text.js";
import { HELLO_CHANNEL } from "../../common/redis/sentinel-hellos.js";
import { SAVE_ACL } from "../../common/redis/save-hints.js";
import { isAccessDenied, openClient, sendOnce, errorReplyOf } from "./resp-client.js";
import type { RespTarget, RespClient } from "./resp-client.js";
import type { MonitoredPrimary } from "./saved-settings.js";
import { reportedAddress } from "./sentinel-connection.js";
import type { SentinelLink } from "./sentinel-connection.js";
import type { Obstacle } from "./steps.js";

/** Every Sentinel publishes on the channel every two seconds. */
const LISTEN_MS = 2_500;

/** `info` is empty if the server is unreachable. `denial` says how it rejected the login. */
export async function queryServer(
  target: RespTarget,
): Promise<{ readonly info: InfoFields; readonly denial?: string }> {
  try {
    return { info: parseInfo(String(await sendOnce("Redis", target, "INFO"))) };
  } catch (thrown) {
    return {
      info: new Map(),
      ...(isAccessDenied(thrown) ? { denial: messageOf(thrown).replace(/\.$/, "") } : {}),
    };
  }
}

/** Finds the Sentinels other than `known` that monitor a server, under any master name. */
export async function strangersOn(
  target: RespTarget,
  known: readonly SentinelLink[],
): Promise<readonly Obstacle[]> {
  if (known.some(({ id }) => id === "")) return [];
  const found = new Map<string, Obstacle>();
  const client = await openClient("Redis", target).catch(() => undefined);
  const onHello = (text: string): void => {
    const [host, port, id = "", , name] = text.split(",");
    if (name === undefined || known.some((each) => each.id === id)) return;
    found.set(id, {
      message: `another Sentinel, ${reportedAddress(host, port)}, monitors ${target.address} as ${name}`,
      hint: `Run SENTINEL REMOVE ${name} on that Sentinel. If it has just started, wait until the others list it`,
    });
  };
  await client?.subscribe(HELLO_CHANNEL, onHello).then(
    () => delay(LISTEN_MS),
    () => undefined,
  );
  client?.close();
  return [...found.values()];
}

// Verifies that a Redis server would accept what Sentinel sends in a failover. Changes nothing.

type Probe = { readonly right: string; readonly words: readonly [string, ...string[]] };

const MULTI: Probe = { right: "multi", words: ["MULTI"] };
const EXEC: Probe = { right: "exec", words: ["EXEC"] };
/** Redis applies its ACL before it rejects the invalid port. */
const SLAVEOF: Probe = { right: "slaveof", words: ["SLAVEOF", "127.0.0.1", "none"] };
/** Sentinel sends these in one transaction, which Redis discards if it rejects any of them. */
const TRANSACTION: readonly Probe[] = [
  SLAVEOF,
  { right: "config|rewrite", words: ["CONFIG", "REWRITE"] },
  { right: "client|kill", words: ["CLIENT", "KILL", "TYPE", "none"] },
];

/** Finds nothing on a server that is unreachable or rejects the login. */
export async function rejectedCommands(
  target: RespTarget,
  { name, options }: Pick<MonitoredPrimary, "name" | "options">,
): Promise<readonly Obstacle[]> {
  const client = await openClient("Redis", target).catch(() => undefined);
  if (client === undefined) return [];
  const failures = await runProbes(client, options).finally(() => client.close());
  const user = target.login.username ?? "default";
  // The server's reply is not quoted, because the new name of a command is a secret.
  return [...failures].flatMap(([{ right, words }, thrown]) => {
    const command = right.replace("|", " ").toUpperCase();
    if (errorReplyOf(thrown).includes("NOPERM"))
      return {
        message: `${target.address} forbids ${command} for user ${user}, and Sentinel needs it to fail over`,
        hint: `Run \`ACL SETUSER ${user} +${right}\` on each server. ${SAVE_ACL}. Or pass another auth-user with --sentinel-conf FILE`,
      };
    if (!errorReplyOf(thrown).startsWith("ERR unknown command")) return [];
    return {
      message: `${words[0]} is renamed or disabled on ${target.address}, and Sentinel needs it to fail over`,
      hint: `Pass --sentinel-conf FILE with a line "sentinel rename-command ${name} ${words[0]} NEW-NAME"`,
    };
  });
}

/** Leaves a transaction open, which closing the connection discards. */
async function runProbes(
  client: RespClient,
  options: MonitoredPrimary["options"],
): Promise<ReadonlyMap<Probe, unknown>> {
  const failures = new Map<Probe, unknown>();
  const succeeds = async (probe: Probe): Promise<boolean> => {
    const [command, ...args] = probe.words;
    const rename = options.findLast(
      ([option, from]) => option === "rename-command" && from?.toUpperCase() === command,
    );
    try {
      await client.send(rename?.[2] ?? command, ...args);
      return true;
    } catch (thrown) {
      if (probe !== MULTI) failures.set(probe, thrown);
      return false;
    }
  };
  // Without MULTI, Sentinel's commands run one by one, and a failover needs only the first.
  if (!(await succeeds(MULTI))) await succeeds(SLAVEOF);
  else if ((await succeeds(EXEC)) && (await succeeds(MULTI)))
    for (const probe of TRANSACTION) await succeeds(probe);
  return failures;
}
