/** Tests whether this coordinator could manage a cluster as the leader. It only logs in and sends INFO. */

import { CLUSTER_TYPES } from "../../../common/config/cluster-types.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { backupFolderError } from "../backup/backup-folder.js";
import { endpointLoader } from "../../../common/redis/endpoint.js";
import { parseInfo } from "../../../common/redis/info-text.js";
import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import { failoverPolicyOf, ipRoutesOf } from "../../../coordinator/state/failover/policy.js";
import type { StateView } from "../../../coordinator/state/model.js";
import { clusterConfig, clusterNodes } from "../../../coordinator/state/state.js";
import { UnreachableError, isLoginRejection, withConnection } from "./connection.js";
import type { InspectOptions } from "./inspect.js";

export type HostProbe = {
  readonly servers: ServerProbe[];
  /** Why this coordinator could not store a backup. Empty if it could. */
  readonly backupError: string;
};

/** The fields are described at `ServerAccess` in tier.proto. */
export type ServerProbe = {
  readonly addr: string;
  readonly runId: string;
  readonly failure: string;
  readonly error: string;
};

type HostProbeOptions = {
  readonly state: StateView;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

/** @throws ClusterduckError NOT_FOUND for an unknown cluster. */
export async function probeFromThisHost(
  cluster: string,
  { state, dataDir, clock, signal }: HostProbeOptions,
): Promise<HostProbe> {
  const config = clusterConfig(state, cluster);
  if (config === undefined || !CLUSTER_TYPES[config.type].hasFailover)
    throw new ClusterduckError("NOT_FOUND", `Redis cluster "${cluster}" not found`);
  const nodes = clusterNodes(state, cluster);
  const routes = ipRoutesOf(failoverPolicyOf(state, cluster), nodes);
  const servers = nodes.map(({ addr }) =>
    probeServer(addr, { checks: config.checks, clock, signal, routes }),
  );
  return { servers: await Promise.all(servers), backupError: await backupFolderError(dataDir, cluster) };
}

async function probeServer(addr: string, options: InspectOptions): Promise<ServerProbe> {
  try {
    const endpoint = await endpointLoader(options.checks, addr, options.routes?.[addr])();
    const info = await withConnection(endpoint, options, (connection) => connection.send("INFO", []));
    return { addr, runId: parseInfo(String(info)).get("run_id") ?? "", failure: "", error: "" };
  } catch (thrown) {
    return { addr, runId: "", failure: failureOf(thrown), error: messageOf(thrown) };
  }
}

function failureOf(thrown: unknown): string {
  if (isLoginRejection(thrown)) return "login";
  if (thrown instanceof UnreachableError) return "unreachable";
  return thrown instanceof ConnectionError || thrown instanceof ReplyError ? "connection" : "files";
}
