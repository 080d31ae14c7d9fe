import assert from "node:assert/strict";
import { test } from "node:test";

import type { Environment } from "../../../common/config/yaml/expand.js";
import { parseConfigText } from "../../../common/config/load.js";
import { secretValuesField } from "../../../common/config/secrets/variables.js";
import { ClusterduckError } from "../../../common/errors.js";
import { BalancerSchema, NodeSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { ScriptedState } from "../../../test/support/scripted-state.js";
import { withoutSecretValues } from "../../../modules/discovery/coordinator/secret-attributes.js";
import { KnownSecrets } from "./known-secrets.js";
import { maskLogLine, maskThrown, otherClustersMask } from "./mask-text.js";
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
function coordinator({
  isRecorded = true,
  yaml = YAML,
  env = ENV,
}: { isRecorded?: boolean; yaml?: string; env?: Environment } = {}) {
  const { replicated: config, secretValues } = parseConfigText(yaml, "a.yaml", env);
  const command = {
    type: "applyConfig",
    config,
    yaml,
    source: "api",
    fileHash: "",
    ifRevision: null,
  } as const;
  const replica = new ScriptedState("{}").apply({
    ...command,
    ...(isRecorded && secretValuesField(secretValues)),
  });
  return { replica, secrets: new KnownSecrets(replica.state, isRecorded ? {} : env) };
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

/** The first node's attributes for a viewer, and for service discovery. */
function attributesIn(context: ReturnType<typeof coordinator>) {
  const [node = assert.fail()] = context.replica.state.nodes.values();
  return [
    redact(VIEWER, NodeSchema, { attributes: node.attributes }, context)["attributes"],
    withoutSecretValues(node, context.secrets.variableValues).attributes,
  ];
}

test("a variable is secret by its name or by its value, and identifiers stay published", () => {
  const secret = `DSN=db/app DB_PW=abc DB_PW_OLD=swordfish DBPASS=1 LOGIN=app:hunter2 STRIPE_SK=made-up VALUE=q7Lm2XvB9tRk
    VALUE=9f86d081884c7d659a2feaa0c55ad015 VALUE=Tr0ub4dor&3 VALUE=k3j9x0q2m7vw8z1p VALUE=made-up-secret
    VALUE=3f2504e0-4f89-41d3-9a0c-0305e82c3301 URL=https://chat.test/hooks/q7Lm2XvB9tRk`;
  const published = `RACK=R12aB3c4 HOSTNAME=9f86d081884c VALUE=web-7d9f8b6c5d-x2x9z VALUE=a9f86d081884c7d659.elb.test
    VALUE=v1.2.3-14-g9f86d08 VALUE=9f86d08 VALUE=da39a3ee5e6b4b0d3255bfef95601890afd80709 VALUE=i-0abc123def4567890
    VALUE=Standard_D4s_v3 VALUE=FrankfurtHall12 VALUE=/srv/q7Lm2XvB9tRk VALUE=2001:db8::1 VALUE=20260131T192405Z
    VALUE=prodwebserver01a AUTH_URL=https://login.test/oauth2 SHARD_KEY=customer POD_UID=3f2504e0-4f89-41d3-9a0c-0305e82c3301`;
  for (const list of [secret, published])
    for (const [name = "", note = ""] of list.split(/\s+/).map((each) => each.split("=")))
      for (const isRecorded of [true, false]) {
        const yaml = `clusters: {web: {type: tcp, nodes: [{addr: "a:1", note: "\${${name}}"}]}}`;

        assert.deepEqual(
          attributesIn(coordinator({ isRecorded, yaml, env: { [name]: note } })),
          list === secret ? [{ note: "(secret)" }, {}] : [{ note }, { note }],
          `${name}=${note}`,
        );
      }
});

test("a weak password is hidden where it is used, and changes nothing else", () => {
  const yaml = `clusters:
  cache-eu:
    type: redis
    health_checks: [{type: info, password: &pw "\${DB_PW}"}]
    nodes: [{addr: "postgres-1.test:6379", login: *pw, link: "app/\${DB_PW}", tags: "redis,cache,postgres", weight: 1}]`;
  const kept = { tags: "redis,cache,postgres", weight: 1 };
  const text = "redis server cache-eu/postgres-1.test:6379 level admin";
  for (const password of ["redis", "cache", "1", "6379", "postgres", "admin"]) {
    const context = coordinator({ yaml, env: { DB_PW: password } });

    assert.deepEqual(attributesIn(context), [{ ...kept, login: "(secret)", link: "(secret)" }, kept]);
    assert.deepEqual(
      redact(
        VIEWER,
        BalancerSchema,
        { config: `${text}\nrequirepass ${password}`, warnings: [text] },
        context,
      ),
      { config: `${text}\nrequirepass (secret)`, warnings: [text] },
    );
  }
});
