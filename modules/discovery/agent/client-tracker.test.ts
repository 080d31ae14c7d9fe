import assert from "node:assert/strict";
import { test } from "node:test";
import { DAY_MS } from "../../../common/text/duration.js";
import { catalogClusterOf } from "../../../test/support/consul-api.js";
import { ClientTracker } from "./client-tracker.js";
import { KnownServices } from "./known-services.js";

test("a node counts as cached until each client has queried again, or its response has expired", () => {
  let nowMs = 0;
  const services = new KnownServices("", null);
  const tracker = new ClientTracker(services, { monotonicMs: () => nowMs });
  const node = {
    addr: "a:1",
    ip: "",
    weight: 1,
    networkIdentity: "",
    isActive: true,
    isBackup: false,
    isPrimary: false,
    isReplica: false,
  };
  const publish = (isInRotation: boolean): void => {
    const position = { term: 1, index: 1 };
    services.update({ position, services: new Map([["web", new Map(isInRotation ? [["a:1", node]] : [])]]) });
    services.catalog.update({
      position,
      catalog: new Map([["web", catalogClusterOf({ "a:1": { isInRotation } })]]),
    });
  };
  publish(true);
  tracker.noteServicesQuery("missing", "dig");
  tracker.noteServicesQuery("web", "dig");
  tracker.noteCatalogQuery("web", "traefik");
  assert.deepEqual(tracker.usage(), { clusters: ["web"], cachedNodes: [] });

  publish(false);
  nowMs = 15_000;
  tracker.noteCatalogQuery("web", "traefik");
  assert.deepEqual(tracker.usage().cachedNodes, ["web/a:1"]);
  nowMs = 35_000;
  assert.deepEqual(tracker.usage(), { clusters: ["web"], cachedNodes: [] });
  nowMs += DAY_MS;
  assert.deepEqual(tracker.usage().clusters, []);
});
