import assert from "node:assert/strict";
import { test } from "node:test";
import { configJsonSchema } from "../../common/config/json-schema.js";
import { parseConfigText } from "../../common/config/load.js";
import { propertiesAt } from "../../test/support/docs/schema-keys.js";
import { changedSettings, processSettingsOf } from "./restart-needed.js";

const read = (yaml: string) => parseConfigText(yaml, "/etc/clusterduck/clusterduck.yaml", {});
const changed = (before: string, after: string, hasAgent: boolean) =>
  changedSettings(processSettingsOf(read(before), hasAgent), processSettingsOf(read(after), hasAgent));

test("changedSettings() returns the YAML keys of the settings that need a restart", () => {
  const before = "coordinator: {id: c1, listen: 7400, data_dir: /a}\nagent: {id: a}";
  const after = "coordinator: {id: c1, listen: 7401, data_dir: /b, http: off}\nagent: {id: b}";

  assert.deepEqual(changed(before, after, false), [
    "coordinator.data_dir",
    "coordinator.listen",
    "coordinator.http",
  ]);
  assert.deepEqual(changed(before, after, true).at(-1), "agent.id");
});

test("changedSettings() reports transports and exec checks, and ignores clusters", () => {
  const before = "clusters: {web: {type: http}}";

  assert.deepEqual(changed(before, "clusters: {}", true), []);
  assert.deepEqual(
    changed(
      before,
      "transports: [{type: raft, address: '127.0.0.1:9911'}]\nagent: {exec_checks: {c: [echo]}}",
      false,
    ),
    ["transports", "agent.exec_checks"],
  );
});

test("changedSettings() omits the settings that an embedded agent can reload", () => {
  const before = "agent: {id: a, zone: a, state_dir: /a}";
  const after = `agent: {id: b, zone: b, labels: {rack: r1}, nodes: [{cluster: web, addr: '10.0.0.1:80'}],
    state_dir: /b, exec_checks: {c: [echo]}, proxies: {lb: {path: /lb, reload: none}}, tls: tls/a.%s}
clusters: {web: {type: http}}
balancers: {lb: {type: haproxy, clusters: [web]}}`;

  assert.deepEqual(changed(before, after, true), [
    "agent.id",
    "agent.state_dir",
    "agent.exec_checks",
    "agent.tls",
  ]);
});

test("changedSettings() uses only keys of the schema, and names control_group as itself", () => {
  const { coordinator, agent } = processSettingsOf(read(""), true);
  const replaced = <Settings extends object>(settings: Settings): Settings =>
    Object.fromEntries(Object.keys(settings).map((key) => [key, { address: {} }])) as Settings;
  const keys = ["coordinator", "agent"].flatMap((section) =>
    [...propertiesAt(configJsonSchema(), section).keys()].map((key) => `${section}.${key}`),
  );

  const all = changedSettings(
    { coordinator, agent },
    { coordinator: replaced(coordinator), agent: replaced(agent) },
  );

  assert.deepEqual(
    all.filter((name) => !keys.includes(name)),
    ["transports"],
  );
  assert.deepEqual(changed("", "coordinator: {control_group: ops}", true), ["coordinator.control_group"]);
});
