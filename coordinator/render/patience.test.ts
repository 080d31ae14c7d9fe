import assert from "node:assert/strict";
import { test } from "node:test";

import { ScriptedState } from "../../test/support/scripted-state.js";
import { renderBalancer } from "./render.js";

const FILE = "mode: file, deliver: agents";

for (const [type, settings, patterns] of [
  ["haproxy", `${FILE}, check: true`, [/retries 110/, / fall 16/]],
  ["nginx", FILE, [/proxy_connect_timeout 60s;/]],
  ["envoy", "", [/"unhealthy_edge_interval": ?"14.5s"/, /"max_connect_attempts": ?34/]],
] as const)
  test(`${type} waits for down_after, but only for the primary of a cluster with automatic failover`, () => {
    const textOf = ({ failover = "auto", role = "primary", level = 19 }): string => {
      const { state } = new ScriptedState(
        `{cache: {type: redis, failover: ${failover}, failover_policy: {down_after: 30s}, nodes: ["10.0.0.1:1", "10.0.0.2:1"], health_checks: [{type: info}]}}
balancers: {edge: {type: ${type}, clusters: [cache], frontends: {cache: {bind: 6380, role: ${role}}}, ${settings}}}`,
        level,
      );
      const { files } = renderBalancer(state, state.config.value.balancers["edge"] ?? assert.fail());
      return files.map(({ text }) => text).join("");
    };

    for (const pattern of patterns) {
      assert.match(textOf({}), pattern);
      for (const other of [{ failover: "manual" }, { role: "replica" }, { level: 18 }])
        assert.doesNotMatch(textOf(other), pattern);
    }
  });
