import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../common/config/load.js";
import { raftAddressOf } from "../members/open-log.js";
import { configText, onlyAddress, planHost } from "./host-plan.js";

const PORTS = { port: 7400, raftPort: 9910, httpPort: 8484 };

test("the configuration listens on all interfaces and advertises the host, but keeps HTTP on loopback", () => {
  for (const [host, bound, advertised] of [
    ["10.0.0.1", "0.0.0.0", "10.0.0.1"],
    ["c1.example.org", "0.0.0.0", "c1.example.org"],
    ["fd00::1", "::", "[fd00::1]"],
    ["127.0.0.1", "127.0.0.1", "127.0.0.1"],
  ] as const) {
    const plan = planHost("007", host, PORTS);

    const { coordinator, agent } = parseConfigText(configText(plan, null), plan.configFile);

    assert.deepEqual(
      [coordinator.grpc.host, coordinator.raft.address.host, coordinator.http?.host],
      [bound, bound, "127.0.0.1"],
    );
    assert.deepEqual(
      [coordinator.advertise, raftAddressOf(coordinator)],
      [`${advertised}:7400`, `${advertised}:9910`],
    );
    assert.deepEqual(
      [coordinator.id, agent.id, coordinator.caKey],
      ["007", "007", "/etc/clusterduck/tls/ca.key"],
    );
  }
});

test("onlyAddress() prefers IPv4, and does not guess between two addresses", () => {
  assert.equal(onlyAddress(["10.0.0.1", "fd00::1"]), "10.0.0.1");
  assert.equal(onlyAddress(["fd00::1"]), "fd00::1");
  assert.throws(() => onlyAddress(["10.0.0.1", "172.17.0.1"]), /several: 10.0.0.1, 172.17.0.1/);
  assert.throws(() => onlyAddress([]), /only loopback/);
});
