import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../common/config/load.js";
import { ScriptedState } from "../../test/support/scripted-state.js";
import { configHashOf } from "../main/file-config.js";
import { renderBalancer } from "../render/render.js";
import { FEATURE_LEVEL } from "../state/features.js";
import { raiseFeatureLevel } from "./feature-level.js";

const YAML = `
clusters: { web: { type: http, nodes: ["10.0.0.1:80", "10.0.0.2:80"], health_checks: [{ type: http }] } }
balancers:
  unset: &shared { type: haproxy, mode: file, clusters: [web], frontends: { web: { bind: ":80" } } }
  unchecked: { <<: *shared, check: false }
  ramped: { <<: *shared, slow_start: "\${RAMP}" }`;
const parse = (yaml, env = { RAMP: "30s" }) => parseConfigText(yaml, "a.yaml", env);
/** Level 22 stored the same values with and without the two keys. */
const STORED = parse(YAML.replaceAll(/\*shared, .*/g, "*shared }")).replicated;

async function upgrade(parseConfig) {
  const script = new ScriptedState("{}", 22);
  script.apply({
    type: "applyConfig",
    config: STORED,
    yaml: YAML,
    source: "api",
    fileHash: "",
    ifRevision: null,
  });
  const warnings = [];
  await raiseFeatureLevel({
    replica: { state: script.state, propose: async (command) => script.apply(command) },
    version: "test",
    parseConfig: async (yaml) => parseConfig(yaml, script),
    logger: { info: () => undefined, warn: (_, { message }) => warnings.push(message) },
  });
  return { state: script.state, warnings };
}

test("check: false and slow_start: 30s keep their effect through an upgrade from level 22", async () => {
  const { state } = await upgrade((yaml) => parse(yaml));

  const features = (name) => {
    const { text } = renderBalancer(state, state.config.value.balancers[name]).files[0];
    return ["httpchk", "slowstart"].filter((word) => text.includes(word)).join();
  };
  assert.deepEqual(["unset", "unchecked", "ramped"].map(features), [
    "httpchk",
    "slowstart",
    "httpchk,slowstart",
  ]);
  assert.equal(configHashOf(state.config.value), configHashOf(parse(YAML).replicated));
});

test("a stored configuration that cannot be parsed is reported, and does not block the upgrade", async () => {
  const { state, warnings } = await upgrade((yaml) => parse(yaml, {}));

  assert.equal(state.featureLevel.level, FEATURE_LEVEL);
  assert.match(warnings.join(), /RAMP.*apply the configuration again/s);
});

test("the level does not rise with the settings of a configuration that was replaced meanwhile", async () => {
  await assert.rejects(
    upgrade((yaml, script) => script.configure("{}") && parse(yaml)),
    /has just changed/,
  );
});
