import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceNodes, Services } from "../../../common/model/discovery/services.js";
import { KnownServices } from "./known-services.js";

test("a cluster's index changes only when its nodes do, and survives a restart", () => {
  const services = new KnownServices("", null);
  let changes = 0;
  services.onChange(() => (changes += 1));
  const indexes = (): readonly number[] => ["web", "db", "none"].map((name) => services.indexOf(name));

  assert.equal(services.update({ position: at(10), services: servicesWith(["a:1", "b:1"], ["c:1"]) }), true);
  assert.deepEqual(indexes(), [10, 10, 0]);

  assert.equal(services.update({ position: at(11), services: servicesWith(["b:1", "a:1"], ["c:1"]) }), false);
  assert.deepEqual(indexes(), [10, 10, 0]);

  services.update({ position: at(12), services: servicesWith(["a:1"], ["c:1"]) });
  assert.deepEqual(indexes(), [12, 10, 0]);
  assert.equal(
    services.update({ position: at(11), services: servicesWith(["a:1", "b:1"], []) }),
    false,
    "it is behind",
  );
  assert.deepEqual(indexes(), [12, 10, 0]);

  // The nodes can change with time alone, at the same log position.
  services.update({ position: at(12), services: servicesWith([], ["c:1"]) });
  assert.deepEqual(indexes(), [13, 10, 0]);

  const restarted = new KnownServices("", services.stored);
  restarted.update({ position: at(20), services: servicesWith([], ["c:1"]) });
  assert.deepEqual([restarted.indexOf("web"), changes], [13, 3], "it has remembered them");
});

function at(index: number) {
  return { term: 1, index };
}

function servicesWith(web: readonly string[], db: readonly string[]): Services {
  const nodes = (addrs: readonly string[]): ServiceNodes =>
    new Map(
      addrs.map((addr) => [
        addr,
        {
          addr,
          ip: "",
          weight: 1,
          networkIdentity: "",
          isBackup: false,
          isActive: true,
          isPrimary: false,
          isReplica: false,
        },
      ]),
    );
  return new Map([
    ["web", nodes(web)],
    ["db", nodes(db)],
  ]);
}
