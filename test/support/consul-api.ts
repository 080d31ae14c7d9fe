/** The agent's Consul API in this process, with a catalog and a clock that the test controls. */
import type { TestContext } from "node:test";
import { request } from "node:http";
import type { IncomingHttpHeaders, IncomingMessage, RequestOptions } from "node:http";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { RefusedWriteLog } from "../../modules/discovery/consul/refused-writes.js";
import { serveConsulApi } from "../../modules/discovery/consul/server.js";
import { KnownCatalog } from "../../modules/discovery/agent/known-catalog.js";
import type { ConsulApiConfig } from "../../common/config/schema/modules/consul-api.js";
import { createLogger } from "../../common/logging/logger.js";
import type { CatalogCluster, CatalogNode } from "../../common/model/discovery/catalog.js";
import { atEnd } from "./at-end.js";
import { freePort } from "./free-port.js";
import { VirtualClock } from "./virtual-clock.js";

export type ConsulReply = {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly index: number;
  readonly body: string;
};

/** A cluster whose nodes are in rotation unless they say otherwise. */
export function catalogClusterOf(
  nodes: Readonly<Record<string, Partial<CatalogNode>>>,
  tags: readonly string[] = [],
): CatalogCluster {
  const usual = {
    weight: 1,
    isBackup: false,
    isInRotation: true,
    isInMaintenance: false,
    role: null,
    tags: [],
    attributes: {},
    networkIdentity: "",
  };
  return {
    tags,
    nodes: new Map(Object.entries(nodes).map(([addr, node]) => [addr, { ...usual, addr, ...node }])),
  };
}

/** Sends one request on a connection of its own. Unlike `fetch`, it can set the `Host` header. */
export async function askConsul(
  port: number,
  path: string,
  options: RequestOptions = {},
): Promise<ConsulReply> {
  const outgoing = request({ host: "127.0.0.1", port, path: `/v1/${path}`, agent: false, ...options }).end();
  const [response] = (await once(outgoing, "response")) as [IncomingMessage];
  const { statusCode: status = 0, headers } = response;
  return { status, headers, index: Number(headers["x-consul-index"]), body: await text(response) };
}

type Settings = Partial<Pick<ConsulApiConfig, "token" | "tokenFile">> & {
  readonly port?: number;
  readonly connectionsMax?: number;
};

export async function startConsulApi(t: TestContext, settings: Settings = {}) {
  const { token = null, tokenFile = null, connectionsMax = 100, port = await freePort() } = settings;
  const clock = new VirtualClock();
  const log: string[] = [];
  const logger = createLogger({ program: "test", write: (line) => void log.push(line) });
  const catalog = new KnownCatalog("this-host", null);
  const refusedWrites = new RefusedWriteLog(clock, logger);
  const server = await serveConsulApi({
    config: { listen: { host: "127.0.0.1", port }, token, tokenFile },
    id: "a1",
    datacenter: "dc1",
    catalog,
    hasLeader: () => false,
    refusedWrites,
    clock,
    logger,
    connectionsMax,
  });
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => (closing ??= server.close());
  atEnd(t, close);
  const ask = (path: string, options?: RequestOptions): Promise<ConsulReply> =>
    askConsul(port, path, options);
  return {
    port,
    clock,
    log,
    refusedWrites,
    close,
    ask,
    read: async <Value>(path: string): Promise<Value> => JSON.parse((await ask(path)).body) as Value,
    publish: (clusters: Readonly<Record<string, CatalogCluster>>): void =>
      void catalog.update({ position: { term: 1, index: 1 }, catalog: new Map(Object.entries(clusters)) }),
  };
}
