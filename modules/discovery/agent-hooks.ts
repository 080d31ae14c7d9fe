import type { AgentCore, AgentHooks } from "../../agent/module.js";
import type { AgentStreamHooks } from "../../agent/stream/stream-session.js";
import type { Closers } from "../../common/async/closers.js";
import { catalogDigest, decodeCatalog } from "./wire/catalog.js";
import { decodeServices, servicesDigest } from "./wire/services.js";
import { ClientTracker } from "./agent/client-tracker.js";
import { KnownServices } from "./agent/known-services.js";
import { serveDiscovery } from "./agent/serve.js";

export async function agentDiscoveryHooks(core: AgentCore, closers: Closers): Promise<AgentHooks> {
  const config = core.config();
  const stored = await core.store.loadServices();
  const services = new KnownServices(
    core.identity.networkIdentity,
    stored,
    config.consulApi && stored?.catalog,
  );
  const clients = new ClientTracker(services, core.clock);
  const consul =
    config.consulApi &&
    (await import("./consul/agent-api.js")).agentConsulApi(core, {
      config: config.consulApi,
      catalog: services.catalog,
      noteQuery: clients.noteCatalogQuery,
    });
  return {
    listen: async () => {
      if (consul !== null) closers.own(await consul.serve());
      const listeners = await serveDiscovery({
        ...core,
        config,
        services,
        noteQuery: clients.noteServicesQuery,
      });
      for (const listener of listeners) closers.own(listener);
    },
    attach: () => ({
      ...followServices(core, services),
      heartbeat: () => {
        const { clusters, cachedNodes } = clients.usage();
        return {
          discoveryUsage: { clusters: [...clusters], cachedNodes: [...cachedNodes] },
          ...consul?.heartbeat(),
        };
      },
    }),
    status: () => consul?.status() ?? {},
  };
}

/** Keeps the cache current from one stream. */
function followServices({ config, coordinators, saver }: AgentCore, known: KnownServices): AgentStreamHooks {
  const { dns, http, consulApi } = config();
  const save = (): void =>
    saver.saveServices(() => known.stored && { ...known.stored, catalog: known.catalog.stored });
  // What the coordinator assumes this agent has. Its next message is a delta against them.
  let services = known.all;
  let catalog = known.catalog.stored?.catalog ?? null;
  return {
    hello: {
      answersDiscovery: dns !== null || http !== null || consulApi !== null,
      wantsCatalog: consulApi !== null,
      servicesDigest: known.hasData ? servicesDigest(services) : "",
      catalogDigest: catalog === null ? "" : catalogDigest(catalog),
    },
    receive: (message) => {
      if (message.case === "services") {
        const update = decodeServices(services, message.value);
        services = update.services;
        if (!known.update(update)) return;
        // Only older coordinators are connected. The catalog would miss this change, and list a dead node as healthy.
        if (!coordinators.sessions().some(({ welcome }) => welcome?.offersCatalog)) known.catalog.discard();
        save();
      } else if (message.case === "catalog") {
        const update = decodeCatalog(catalog, message.value);
        catalog = update.catalog;
        if (!message.value.hasMore && known.catalog.update(update)) save();
      }
    },
  };
}
