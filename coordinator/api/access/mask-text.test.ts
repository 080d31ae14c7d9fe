import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { secretValuesField } from "../../../common/config/secret-variables.js";
import { ClusterduckError } from "../../../common/errors.js";
import { BalancerSchema, NodeSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { ScriptedState } from "../../../test/support/scripted-state.js";
import { KnownSecrets } from "./known-secrets.js";
import { maskLogLine, maskThrown } from "./mask-text.js";
import { otherClustersMask } from "./other-clusters.js";
import { redact } from "./redact.js";

const VIEWER = { role: "viewer", clusters: null } as const;
const ENV = {
  DB_PASSWORD: 'hun"ter/2+',
  RACK: "rack-7",
  TOKEN_FILE: "/run/t",
  OWN_TOKEN: "stays-on-its-host",
};
const YAML = `# \${OWN_TOKEN}
clusters:
  web:
    type: redis
    nodes: [{addr: "a:1", login: "\${DB_PASSWORD}", rack: "\${RACK}", at: "\${TOKEN_FILE}", cookie: node, auth: true}]
    health_checks: [{type: basic, password: redis}, {type: info, password: primary}]
  web-eu: {type: redis, health_checks: [{type: basic, password: secret}]}`;

/** By default, a coordinator that lacks the variables with which another one applied the configuration. */
function coordinator({ isRecorded = true } = {}) {
  const { replicated: config, secretValues } = parseConfigText(YAML, "a.yaml", ENV);
  const command = {
    type: "applyConfig",
    config,
    yaml: YAML,
    source: "api",
    fileHash: "",
    ifRevision: null,
  } as const;
  const replica = new ScriptedState("{}").apply({
    ...command,
    ...(isRecorded && secretValuesField(secretValues)),
  });
  return { replica, secrets: new KnownSecrets(replica.state, isRecorded ? {} : ENV) };
}

test("a secret variable is masked in an attribute, also if an older version applied the configuration", () => {
  for (const context of [coordinator(), coordinator({ isRecorded: false })]) {
    const attributes = context.replica.state.nodes.get("web/a:1")?.attributes;

    assert.deepEqual(redact(VIEWER, NodeSchema, { attributes }, context), {
      attributes: { login: "(secret)", rack: "rack-7", at: "/run/t", cookie: "(secret)", auth: true },
    });
  }
});

test("only variables that the replicated configuration uses are stored", () => {
  assert.deepEqual(coordinator().replica.state.config.secretValues, [ENV.DB_PASSWORD]);
});

test("a viewer gets a load balancer's files and errors without credentials", () => {
  const balancer = {
    config: `stats auth ops:x\n${encodeURIComponent(ENV.DB_PASSWORD)} ${btoa(ENV.DB_PASSWORD)}`,
    proxies: [{ error: "line 3: 'stats auth ops:not-in-our-files' is refused" }],
  };

  assert.deepEqual(redact(VIEWER, BalancerSchema, balancer, coordinator()), {
    config: "stats auth (secret)\n(secret) (secret)",
    proxies: [{ error: "line 3: 'stats auth ops:(secret)' is refused" }],
  });
});

test("a password that is an ordinary word changes no name, state or placeholder", () => {
  const node = {
    role: "primary",
    facts: { role: "primary" },
    cause: "redis node, secretary, (secret), masked-secret-1",
  };

  assert.deepEqual(redact(VIEWER, NodeSchema, node, coordinator()), node);
});

test("log lines stay JSON, and an error does not confirm a guess", () => {
  const { secrets } = coordinator();
  const guess = new ClusterduckError("NOT_FOUND", `No cluster ${ENV.DB_PASSWORD}`);

  assert.equal(
    maskLogLine(JSON.stringify({ a: [ENV.DB_PASSWORD], n: 1 }), secrets),
    '{"a":["(secret)"],"n":1}',
  );
  assert.equal(maskThrown(guess, secrets), guess);
  assert.match(
    String(maskThrown(new ClusterduckError("CONFLICT", ENV.DB_PASSWORD), secrets)),
    /: \(secret\)$/,
  );
});

test("another cluster is masked even if its name overlaps the caller's", () => {
  const config = coordinator().replica.state.config.value;
  const text = "web/a:1, web-eu/b:1, website";

  assert.equal(otherClustersMask(config, ["web"])(text), "web/a:1, (other cluster), website");
  assert.equal(otherClustersMask(config, ["web-eu"])(text), "(other cluster), web-eu/b:1, website");
});
