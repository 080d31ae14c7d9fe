/**
 * The SENTINEL subcommands that change nothing. CONFIG SET accepts only the current value, and FLUSHCONFIG is a no-op.
 */
import { OK } from "./resp-value.js";
import type { RespValue } from "./resp-value.js";
import { clientEndpoint, instanceName, isDownForClients } from "./known-clusters.js";
import type { MasterGroup } from "./known-clusters.js";
import { matchesGlob } from "../../../common/redis/glob.js";
import { masterRecord, replicaRecords, runIdOf, sentinelRecords } from "./records.js";
import type { SentinelView } from "./records.js";
import { isInteger, subcommandHelp } from "./syntax.js";
import type { AdminCommandName, CommandName } from "./syntax.js";

type QueryName = Exclude<Extract<CommandName, `sentinel|${string}`>, AdminCommandName>;

export const NO_SUCH_MASTER: RespValue = { error: "ERR No such master with that name" };

/** @param library The name that the client has sent with CLIENT SETINFO. */
export function runQuery(
  name: QueryName,
  args: readonly string[],
  view: SentinelView,
  library = "",
): RespValue {
  const cluster = view.clusters.all.find((each) => each.name === args[0]);
  switch (name) {
    case "sentinel|get-master-addr-by-name":
      return cluster === undefined ? null : primaryAddress(cluster, library);
    case "sentinel|masters":
      return view.clusters.all.map((each) => masterRecord(each, view));
    case "sentinel|master":
      return cluster === undefined ? NO_SUCH_MASTER : masterRecord(cluster, view);
    case "sentinel|replicas":
      return cluster === undefined ? NO_SUCH_MASTER : replicaRecords(cluster, view);
    case "sentinel|sentinels":
      return cluster === undefined ? NO_SUCH_MASTER : sentinelRecords(cluster, view);
    case "sentinel|ckquorum":
      return cluster === undefined ? NO_SUCH_MASTER : checkQuorum(view);
    case "sentinel|is-master-down-by-addr":
      return primaryDownReply(args, view.clusters.all);
    case "sentinel|myid":
      return runIdOf(view.id);
    case "sentinel|config":
      return runConfig(args);
    case "sentinel|pending-scripts":
      return [];
    case "sentinel|flushconfig":
      // The configuration is on disk as soon as it is committed.
      return OK;
    case "sentinel|help":
      return subcommandHelp("sentinel");
  }
}

/**
 * This reply has no flags, so clients would write to whatever responds at the address. Without an address they try the
 * next Sentinel, which may know the successor. Lettuce does not, so it gets a primary that may still work.
 */
function primaryAddress(cluster: MasterGroup, library: string): RespValue {
  const { isForeign, isFenced, localFault } = cluster.primary;
  if (isForeign || isFenced || (localFault?.kind === "unreachable" && !/^lettuce/i.test(library)))
    return null;
  const { host, port } = clientEndpoint(cluster.primary, cluster);
  return [host, String(port)];
}

/** SENTINEL CKQUORUM. The quorum is always the majority, so both of Sentinel's conditions fail together. */
function checkQuorum({ usable, quorum }: SentinelView): RespValue {
  if (usable >= quorum)
    return { status: `OK ${usable} usable Sentinels. Quorum and failover authorization can be reached` };
  const lack = "Not enough available Sentinels to reach the";
  return {
    error: `NOQUORUM ${usable} usable Sentinels. ${lack} specified quorum for this master. ${lack} majority and authorize a failover`,
  };
}

/** SENTINEL IS-MASTER-DOWN-BY-ADDR. Never grants a vote, so a real Sentinel cannot win an election with it. */
function primaryDownReply(
  [host, port = "", epoch = ""]: readonly string[],
  all: readonly MasterGroup[],
): RespValue {
  if (!isInteger(port) || !isInteger(epoch)) return { error: "ERR value is not an integer or out of range" };
  const isDown = all.some(
    (cluster) =>
      isDownForClients(cluster.primary) &&
      instanceName(clientEndpoint(cluster.primary, cluster)) === `${host}:${port}`,
  );
  return [isDown ? 1 : 0, "*", 0];
}

/** The values for SENTINEL CONFIG GET. Clients get host names as they are configured. */
const SETTINGS: Readonly<Record<string, string>> = {
  "resolve-hostnames": "yes",
  "announce-hostnames": "yes",
  "announce-ip": "",
  "announce-port": "0",
  "sentinel-user": "",
  "sentinel-pass": "",
};

function runConfig([verb = "", ...args]: readonly string[]): RespValue {
  if (/^get$/i.test(verb) && args.length > 0) {
    const found = args.flatMap((pattern) =>
      Object.entries(SETTINGS).filter(([name]) => matchesGlob(pattern.toLowerCase(), name)),
    );
    return { record: Object.fromEntries(found) };
  }
  const [option = "", value] = args;
  if (!/^set$/i.test(verb) || value === undefined)
    return { error: "ERR Only SENTINEL CONFIG GET <option> / SET <option> <value> are supported." };
  if (!Object.hasOwn(SETTINGS, option.toLowerCase()))
    return { error: `ERR Invalid argument '${option}' to SENTINEL CONFIG SET` };
  return args.length === 2 && SETTINGS[option.toLowerCase()] === value ? OK : cannotSet(option);
}

export function cannotSet(option: string): RespValue {
  return {
    error: `ERR Cannot set '${option}': clusterduck takes its settings from its configuration (duckctl config edit)`,
  };
}
