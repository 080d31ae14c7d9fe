import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../load.js";
import type { AgentConfig } from "../agent.js";

function agentOf(keys: string): AgentConfig {
  return parseConfigText(`agent: {${keys}}`, "a.yaml", {}).agent;
}

test("a recursor is an IP address with an optional port", () => {
  assert.deepEqual(agentOf("recursors: [10.0.0.2, '10.0.0.3:5353', 'fd00::2', '[fd00::3]:54']").recursors, [
    { host: "10.0.0.2", port: 53 },
    { host: "10.0.0.3", port: 5353 },
    { host: "fd00::2", port: 53 },
    { host: "fd00::3", port: 54 },
  ]);
  for (const bad of ["dns.example.org", "10.0.0", "10.0.0.2:0", "10.0.0.2:70000", "0.0.0.0"])
    assert.throws(() => agentOf(`recursors: ['${bad}']`), /is not a valid DNS server/, bad);
});

test("recursors are a list of at most four", () => {
  assert.throws(() => agentOf(`recursors: [${"10.0.0.2, ".repeat(5)}]`), /at most 4 DNS servers/);
  assert.throws(() => agentOf("recursors: 10.0.0.2"), /1 problem\b.*expected a list/s);
});

test("the agent cannot be its own recursor", () => {
  for (const keys of ["recursors: ['127.0.0.1:8600']", "dns: '0.0.0.0:53', recursors: [127.0.0.53]"])
    assert.throws(() => agentOf(keys), /is the agent's own DNS address/, keys);
  assert.equal(agentOf("dns: '127.0.0.1:53', recursors: [127.0.0.53]").recursors.length, 1);
});

test("trusted DNS clients are networks or single addresses", () => {
  const { dnsTrustedClients } = agentOf("dns_trusted_clients: [172.17.0.0/16, 10.0.0.5, 'fd00::1']");

  assert.deepEqual(dnsTrustedClients, ["172.17.0.0/16", "10.0.0.5/32", "fd00::1/128"]);
  for (const bad of ["10.0.0.0/33", "10/8", "docker"])
    assert.throws(() => agentOf(`dns_trusted_clients: ['${bad}']`), /is not a valid network/, bad);
});
