/** One coordinator sends a change and dies. Another applies the change and its revert before it sends anything. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import { KnownServices } from "../agent/known-services.js";
import type { Catalog } from "../../../common/model/discovery/catalog.js";
import type { Services } from "../../../common/model/discovery/services.js";
import { catalogDigest, decodeCatalog } from "../wire/catalog.js";
import { decodeServices, servicesDigest } from "../wire/services.js";
import { ConnectResponseSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { CATALOG_FORMAT, SERVICES_FORMAT, SentDiscovery } from "./sent-discovery.js";

type Lists = { readonly services: Services; readonly catalog: Catalog };

const ORIGINAL: Lists = {
  services: new Map([["web", new Map()]]),
  catalog: new Map([["web", { tags: [], nodes: new Map() }]]),
};
const CHANGED: Lists = { services: new Map(), catalog: new Map() };

for (const [name, steps] of Object.entries({
  "on an open stream": ["original", "change", "revert"],
  "on a stream that was just opened": ["change", "revert"],
  "if the change arrives last": ["original", "revert", "change"],
})) {
  test(`an agent does not keep a reverted change ${name}`, () => {
    const agent = new KnownServices("", null);
    const [dying, surviving] = [streamTo(agent), streamTo(agent)];

    for (const step of steps) {
      if (step === "change") dying(2, CHANGED);
      else surviving(step === "original" ? 1 : 3, ORIGINAL);
    }

    assert.deepEqual({ services: agent.all, catalog: agent.catalog.current }, ORIGINAL);
  });
}

/** A stream whose hello reported `ORIGINAL`. The result sends one coordinator's lists at a log index. */
function streamTo(agent: KnownServices) {
  const sentServices = new SentDiscovery(SERVICES_FORMAT, servicesDigest(ORIGINAL.services), {});
  const sentCatalog = new SentDiscovery(CATALOG_FORMAT, catalogDigest(ORIGINAL.catalog), {});
  return (index: number, { services, catalog }: Lists): void => {
    const position = { term: 1, index };
    const next = () => sentServices.next(position, services) ?? sentCatalog.next(position, catalog);
    for (let response = next(); response !== null; response = next()) {
      const { message } = create(ConnectResponseSchema, response);
      if (message.case === "services") agent.update(decodeServices(ORIGINAL.services, message.value));
      if (message.case === "catalog") agent.catalog.update(decodeCatalog(ORIGINAL.catalog, message.value));
    }
  };
}
