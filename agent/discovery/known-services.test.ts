import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceNodes, Services } from "../../common/model/services.js";
import { KnownServices } from "./known-services.js";

test("a cluster's index is another one whenever its nodes are, whoever tells and whatever else changes", () => {
  const services = new KnownServices("", null);
  let changes = 0;
  services.onChange(() => (changes += 1));
  const indexes = (): readonly number[] => ["web", "db", "none"].map((name) => services.indexOf(name));

  assert.equal(services.take({ position: at(10), services: told(["a:1", "b:1"], ["c:1"]) }), true);
  assert.deepEqual(indexes(), [10, 10, 0]);

  assert.equal(services.take({ position: at(11), services: told(["b:1", "a:1"], ["c:1"]) }), false);
  assert.deepEqual(indexes(), [10, 10, 0]);

  services.take({ position: at(12), services: told(["a:1"], ["c:1"]) });
  assert.deepEqual(indexes(), [12, 10, 0]);
  assert.equal(
    services.take({ position: at(11), services: told(["a:1", "b:1"], []) }),
    false,
    "it is behind",
  );
  assert.deepEqual(indexes(), [12, 10, 0]);

  // Time alone has changed what the same entries mean.
  services.take({ position: at(12), services: told([], ["c:1"]) });
  assert.deepEqual(indexes(), [13, 10, 0]);

  const again = new KnownServices("", services.kept);
  again.take({ position: at(20), services: told([], ["c:1"]) });
  assert.deepEqual([again.indexOf("web"), changes], [13, 3], "it has remembered them");
});

function at(index: number) {
  return { term: 1, index };
}

function told(web: readonly string[], db: readonly string[]): Services {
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
