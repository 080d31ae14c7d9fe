/** Verifies that a Redis server would accept what Sentinel sends in a failover. Changes nothing. */
import { errorReplyOf, openClient } from "./resp-client.js";
import type { RespClient, RespTarget } from "./resp-client.js";
import type { MonitoredPrimary } from "./saved-settings.js";
import type { Obstacle } from "./steps.js";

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
        hint: `Run ACL SETUSER ${user} +${right} on each server, or pass another auth-user with --sentinel-conf FILE`,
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
