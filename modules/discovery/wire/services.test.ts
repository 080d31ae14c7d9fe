import assert from "node:assert/strict";
import { test } from "node:test";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { ServicesSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { fc } from "../../../test/support/properties.js";
import type { ServiceNode, Services } from "../../../common/model/discovery/services.js";
import { decodeServices, servicesDigest, encodeServices, hasServiceChanges } from "./services.js";

const node = fc.record(
  {
    addr: fc.constantFrom("10.0.0.1:80", "10.0.0.2:80", "[::1]:80"),
    ip: fc.constantFrom("", "10.0.0.9"),
    weight: fc.integer({ min: 1, max: 3 }),
    isBackup: fc.boolean(),
    isActive: fc.boolean(),
    isPrimary: fc.boolean(),
    isReplica: fc.boolean(),
    networkIdentity: fc.constantFrom("", "host"),
  },
  { noNullPrototype: true },
);
const services = fc
  .dictionary(fc.constantFrom("web", "cache", "db"), fc.array(node))
  .map((clusters): Services => new Map(Object.entries(clusters).map(([name, all]) => [name, keyed(all)])));

test("applying an encoded delta reproduces the sender's services", () => {
  fc.assert(
    fc.property(fc.option(services), services, (before, after) => {
      const message = encodeServices({ term: 2, index: 7 }, before, after);
      const wire = fromBinary(ServicesSchema, toBinary(ServicesSchema, create(ServicesSchema, message)));

      const decoded = decodeServices(before ?? new Map([["gone", new Map()]]), wire);

      assert.deepEqual(decoded, { position: { term: 2, index: 7 }, services: after });
      assert.equal(servicesDigest(decoded.services), servicesDigest(after));
      const isChanged = before === null || servicesDigest(before) !== servicesDigest(after);
      assert.equal(hasServiceChanges(message), isChanged);
    }),
  );
});

function keyed(nodes: readonly ServiceNode[]): ReadonlyMap<string, ServiceNode> {
  return new Map(nodes.map((each) => [each.addr, each]));
}
