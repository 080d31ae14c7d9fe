import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../../common/config/load.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { machineReplica } from "../../../test/support/machine-replica.js";
import { FEATURE_LEVEL } from "../../state/features.js";
import { requireConfigFeatures } from "./feature-gate.js";
import { requireFeature } from "./propose.js";

test("a call right after the start waits until the coordinators have reported their feature levels", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const supported = requireFeature({ clock, replica }, "access", "access tokens");
  clock.after(900, () => void reportLevel(FEATURE_LEVEL));

  await clock.advance(1_000);

  await supported;
});

test("the error names coordinators that are too old, but does not call a silent one too old", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const silent = assert.rejects(requireFeature({ clock, replica }, "access", "access tokens"), {
    code: "UNREACHABLE",
    message: "Cannot use access tokens yet: not all coordinators have reported their feature level",
  });
  await clock.advance(60_000);
  await silent;

  await reportLevel(3);

  await assert.rejects(requireFeature({ clock, replica }, "access", "access tokens"), {
    code: "VERSION_UNSUPPORTED",
    message: 'Cannot use access tokens until all coordinators are upgraded: "c1" runs an older version',
  });
});

test("shared notifications are refused while a coordinator is too old to keep them and mask their secrets", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const { replicated } = parseConfigText("notifications: {chat: {via: slack, url_file: /url}}", "a.yaml", {});
  await reportLevel(14);

  await assert.rejects(requireConfigFeatures({ clock, replica }, replicated), {
    code: "VERSION_UNSUPPORTED",
    message: /notifications key .* "c1"/,
  });
  const optOut = parseConfigText("clusters: {web: {type: http, notifications: false}}", "a.yaml", {});
  await assert.rejects(requireConfigFeatures({ clock, replica }, optOut.replicated), {
    code: "VERSION_UNSUPPORTED",
  });

  await reportLevel(FEATURE_LEVEL);
  await requireConfigFeatures({ clock, replica }, replicated);
});

test("mail settings that an older coordinator would ignore are refused until it is upgraded", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const check = (keys: string): Promise<void> => {
    const text = `notifications: {mail: {via: mail, from: a@b, ${keys}}}`;
    return requireConfigFeatures({ clock, replica }, parseConfigText(text, "a.yaml", {}).replicated);
  };
  await reportLevel(16);

  await check("to: c@d");
  for (const keys of ["to: c@d, tls: true", "to: root"])
    await assert.rejects(check(keys), { code: "VERSION_UNSUPPORTED", message: /mail receiver/ });

  await reportLevel(FEATURE_LEVEL);
  await check("to: root, tls: true");
});

test("check keys that an older coordinator would reject are refused, but the attribute send-proxy is not", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const check = (keys: string): Promise<void> => {
    const text = `clusters: {db: {type: tcp, nodes: [{addr: "a:1", send-proxy: true}], health_checks: [{${keys}}]}}`;
    return requireConfigFeatures({ clock, replica }, parseConfigText(text, "a.yaml", {}).replicated);
  };
  await reportLevel(21);

  await check("type: tcp");
  for (const keys of ["type: http, proxy_protocol: false", "type: tcp, mysql_user: u"])
    await assert.rejects(check(keys), { code: "VERSION_UNSUPPORTED" });
});

test("routes are refused while a coordinator would ignore them", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const text = `clusters: {web: {type: http}}
balancers: {edge: {type: envoy, frontends: {edge: {bind: 80, routes: [{cluster: web}]}}}}`;
  const { replicated } = parseConfigText(text, "a.yaml", {});
  await reportLevel(17);

  await assert.rejects(requireConfigFeatures({ clock, replica }, replicated), {
    code: "VERSION_UNSUPPORTED",
    message: /routes in a frontend/,
  });

  await reportLevel(FEATURE_LEVEL);
  await requireConfigFeatures({ clock, replica }, replicated);
});

test("strip_prefix is refused while a coordinator would ignore it", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const text = `clusters: {web: {type: http}}
balancers: {edge: {type: envoy, frontends: {edge: {bind: 80, routes: [{path: /a, cluster: web, strip_prefix: true}]}}}}`;
  const { replicated } = parseConfigText(text, "a.yaml", {});
  await reportLevel(19);

  await assert.rejects(requireConfigFeatures({ clock, replica }, replicated), /strip_prefix in a route/);

  await reportLevel(FEATURE_LEVEL);
  await requireConfigFeatures({ clock, replica }, replicated);
});

test("retry_buffer is refused while a coordinator would ignore it", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const text = "clusters: {web: {type: http, balancers: [{type: envoy, retry_buffer: 1MiB}]}}";
  const { replicated } = parseConfigText(text, "a.yaml", {});
  await reportLevel(21);

  await assert.rejects(requireConfigFeatures({ clock, replica }, replicated), /retry_buffer/);

  await reportLevel(FEATURE_LEVEL);
  await requireConfigFeatures({ clock, replica }, replicated);
});

test("process timeouts are refused while a coordinator would ignore them", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const balancer = (keys: string): string => `balancers: [{type: nginx, path: /a.conf, ${keys}}]`;
  await reportLevel(16);

  for (const keys of [
    "pool: {start: web, start_timeout: 5m}, min_active_nodes: 1",
    balancer("reload: none, validate_timeout: 1m"),
    balancer("reload: none, health: 'true', health_timeout: 1m"),
    balancer("reload: {pid_file: /a.pid, timeout: 1m}"),
  ]) {
    const { replicated } = parseConfigText(`clusters: {web: {type: http, ${keys}}}`, "a.yaml", {});
    await assert.rejects(
      requireConfigFeatures({ clock, replica }, replicated),
      { code: "VERSION_UNSUPPORTED" },
      keys,
    );
  }
});

test("a receiver's headers are refused while a coordinator would send without them", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const configs = [
    "notifications: {hook: {via: url, url_file: /url, headers: {X-Key: a}}}",
    "clusters: {web: {type: http, triggers: [{do: {type: notify, via: alertmanager, url_file: /url, headers_file: /h}}]}}",
  ].map((yaml) => parseConfigText(yaml, "a.yaml", {}).replicated);
  await reportLevel(16);

  for (const config of configs)
    await assert.rejects(requireConfigFeatures({ clock, replica }, config), { code: "VERSION_UNSUPPORTED" });

  await reportLevel(FEATURE_LEVEL);
  for (const config of configs) await requireConfigFeatures({ clock, replica }, config);
});

test("certificate_expiry_days waits for the upgrade only in the check types that did not have it", async () => {
  const { clock, replica, reportLevel } = await setUp();
  const check = (type: string): Promise<void> => {
    const text = `clusters: {db: {type: redis, health_checks: [{type: ${type}, certificate_expiry_days: 7}]}}`;
    return requireConfigFeatures({ clock, replica }, parseConfigText(text, "a.yaml", {}).replicated);
  };
  await reportLevel(16);

  await check("tcp");
  await assert.rejects(check("basic"), { code: "VERSION_UNSUPPORTED", message: /certificate_expiry_days/ });
});

async function setUp() {
  const clock = new VirtualClock();
  const replica = machineReplica(clock);
  const reportLevel = async (featureLevel: number): Promise<void> => {
    const member = {
      id: "c1",
      raftAddress: "",
      agentAddress: "",
      httpAddress: "",
      networkIdentity: "",
      diskId: "",
      version: "1.0.0",
      featureLevel,
    };
    await replica.propose({ type: "setMember", member }, "coordinator:c1");
    await replica.propose({ type: "raiseFeatureLevel", level: featureLevel, version: "1.0.0" }, "leader");
  };
  return { clock, replica, reportLevel };
}
