import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../common/config/load.js";
import { withJoinSettings } from "./joined-config.js";

const TLS = { ca: "/s/ca.crt", cert: "/s/agent.pem", key: "/s/agent.pem" };
const JOINED = {
  id: "web-1",
  coordinators: ["c1:7400"],
  tls: TLS,
  nodes: [{ cluster: "web", addr: "10.0.0.7:8080" }],
};

test("a host without a configuration gets a complete one", () => {
  const { agent } = parseConfigText(withJoinSettings("", "a.yaml", JOINED), "a.yaml");

  assert.deepEqual([agent.id, agent.coordinators, agent.tls], ["web-1", ["c1:7400"], TLS]);
  assert.deepEqual(
    agent.nodes.map(({ cluster, addr }) => `${cluster}/${addr}`),
    ["web/10.0.0.7:8080"],
  );
});

test("other keys and comments are preserved, and joining again changes nothing", () => {
  const before = `# mine
agent:
  zone: a # north
  nodes:
    - { cluster: web, addr: 10.0.0.7:8080, weight: 3 }
`;

  const once = withJoinSettings(before, "a.yaml", JOINED);

  assert.ok(once.startsWith(before), once);
  assert.equal(withJoinSettings(once, "a.yaml", JOINED), once);
});

test("an invalid configuration is rejected", () => {
  assert.throws(() => withJoinSettings("agent: {zone: [}", "a.yaml", JOINED), { code: "CONFIG_INVALID" });
});
