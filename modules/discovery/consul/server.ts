/** Serves the discovery reads of Consul's HTTP API from the agent's catalog (`docs/how-to/consul.md`). */
import { createServer } from "node:http";
import type { Clock } from "../../../common/async/clock.js";
import type { ConsulApiConfig } from "../../../common/config/schema/modules/consul-api.js";
import { causedBy } from "../../../common/errors.js";
import { FailureLogThrottle } from "../../../common/logging/failure-log-throttle.js";
import type { Logger } from "../../../common/logging/logger.js";
import { formatAddress } from "../../../common/model/address.js";
import { limitConnections, openFilesMax } from "../../../common/net/connection-limit.js";
import { isLoopbackHost } from "../../../common/net/loopback.js";
import { admitPipelined } from "../../../common/net/pipelining.js";
import { closeServer, listenOnPort } from "../../../common/net/server-lifecycle.js";
import type { KnownCatalog } from "../agent/known-catalog.js";
import { ConsulHandler } from "./handler.js";
import { QueryResults } from "./query-results.js";
import type { RefusedWriteLog } from "./refused-writes.js";
import { ConsulServices } from "./consul-services.js";
import { openTokenCheck } from "./tokens.js";
import { TurnQueue } from "./turn-queue.js";
import { UnsentBodies } from "./unsent-bodies.js";
import type { NoteQuery } from "../agent/client-tracker.js";

export type ConsulApiOptions = {
  readonly config: ConsulApiConfig;
  /** The agent's ID. */
  readonly id: string;
  readonly datacenter: string;
  readonly catalog: Pick<KnownCatalog, "current" | "onChange">;
  readonly hasLeader: () => boolean;
  readonly refusedWrites: RefusedWriteLog;
  readonly noteQuery?: NoteQuery;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Default: a share of the open file limit. */
  readonly connectionsMax?: number;
};

/** Each blocking query needs a connection. With an open file limit of 4,096, this share allows 1,105 of them. */
const OPEN_FILES_SHARE = 0.3;
const CONNECTIONS_MAX = 10_000;
/** The other connections stay free for queries that do not block. */
const WAITING_SHARE = 0.9;
const QUERY_LIMITS = { idleQueriesMax: 10_000, cachedBytesMax: 32 * 2 ** 20 } as const;
const UNSENT_BYTES_MAX = 64 * 2 ** 20;
const HTTP_LIMITS = {
  maxHeaderSize: 8 * 1024,
  // These two limit the time to receive a request, not to answer it.
  headersTimeout: 30_000,
  requestTimeout: 30_000,
  connectionsCheckingInterval: 2_000,
  // Longer than the 90 seconds of Go's client, so that the client closes an idle connection first.
  keepAliveTimeout: 100_000,
  keepAlive: true,
  keepAliveInitialDelay: 60_000,
} as const;

/** @throws ClusterduckError LISTEN_FAILED, or CONFIG_UNREADABLE or CONFIG_INVALID for the token file. */
export async function serveConsulApi(options: ConsulApiOptions): Promise<{ close(): Promise<void> }> {
  const { config, catalog, clock, logger } = options;
  const connectionsMax =
    options.connectionsMax ?? Math.min(CONNECTIONS_MAX, Math.floor(openFilesMax() * OPEN_FILES_SHARE));
  const fullLog = new FailureLogThrottle(clock);
  const onFull = (reason: string): void => {
    const hint =
      "Spread the clients over more agents, or raise the open file limit (LimitNOFILE or ulimit -n)";
    if (fullLog.failed("full") !== null) logger.warn("consul.limit_reached", { reason, hint });
  };
  const services = new ConsulServices(options.datacenter, clock);
  const results = new QueryResults(services, clock, QUERY_LIMITS);
  const handler = new ConsulHandler({
    ...options,
    checkToken: await openTokenCheck(config, clock),
    results,
    noteQuery: (service, client) => options.noteQuery?.(services.resolve(service), client),
    unsent: new UnsentBodies(clock, UNSENT_BYTES_MAX),
    waitingMax: Math.floor(connectionsMax * WAITING_SHARE),
    hasData: () => catalog.current !== null,
    onFull,
  });
  // Clients that were woken or reconnect together also send their next requests together.
  const requests = new TurnQueue(clock);
  const server = createServer(HTTP_LIMITS, (request, response) => {
    if (!admitPipelined(request, response)) return;
    requests.add(() => {
      void handler.handle(request, response);
      return "finished";
    });
  });
  const { host, port } = config.listen;
  limitConnections(server, { connectionsMax, isLoopback: isLoopbackHost(host), onFull });
  // The backlog is large, because all clients reconnect at the same time after a restart.
  await listenOnPort(server, { host, port, backlog: connectionsMax }).catch((cause: unknown) => {
    const address = formatAddress({ kind: "tcp", host, port });
    const hint = "If Consul runs on this host, stop it. Otherwise set another address in agent.consul_api";
    throw causedBy(cause, "LISTEN_FAILED", `Cannot listen on ${address} for the Consul API`, hint);
  });
  const update = (): void => {
    if (catalog.current !== null) results.update(catalog.current);
  };
  update();
  const unsubscribe = catalog.onChange(update);
  return {
    close: async () => {
      unsubscribe();
      await closeServer(server);
    },
  };
}
