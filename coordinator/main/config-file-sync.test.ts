import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import { silentLogger } from "../../common/logging/logger.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { withoutFields } from "../../test/support/cluster-config.js";
import { machineReplica } from "../../test/support/machine-replica.js";
import { conflictProblems } from "../api/status/problems.js";
import { FEATURE_LEVEL } from "../state/features.js";
import { ConfigFileSync } from "./config-file-sync.js";
import { hashOf } from "./file-config.js";
import type { ConfigFile } from "./file-config.js";

test("a first configuration that says where triggers run waits until the tier heeds that", async (t) => {
  const trigger = "{on: active, run_on: coordinators, do: [{type: shell, commands: [date]}]}";
  const text = `clusters: {web: {type: tcp, triggers: [${trigger}]}}`;
  const replica = machineReplica(systemClock);
  const committed: unknown[] = [];
  replica.onApplied(({ command }) => committed.push(command?.type));
  // The others tell what they know while it waits.
  const sleep = async (): Promise<void> => {
    await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "test" }, "leader");
  };
  const keeper = new ConfigFileSync({
    coordinatorId: "c1",
    directory: await temporaryFolder(t),
    source: null,
    isAlone: false,
    extensions: {},
    replica,
    clock: { ...systemClock, sleep },
    logger: silentLogger,
    signal: t.signal,
  });
  t.after(() => keeper.close());

  await keeper.apply({ text, config: parseConfigText(text, "test.yaml") }, { isAgreed: false });

  assert.deepEqual(committed, ["raiseFeatureLevel", "applyConfig"]);
});

test("an upgrade is not an edit of the file, although the older program computed another hash", async (t) => {
  const read = (host: string): ConfigFile => {
    const text = `clusters: {web: {type: tcp, balancers: [{type: haproxy, path: lb.cfg, reload: none}]}}`;
    return { text, config: parseConfigText(text, `/${host}/clusterduck.yaml`) };
  };
  const [own, other] = [read("own"), read("other")];
  const directory = await temporaryFolder(t);
  const hash = hashOf(withoutFields(own.config.replicated, "template", "check", "health"));
  await writeFile(join(directory, "config-seen.json"), JSON.stringify({ hash, text: own.text }));
  const replica = machineReplica(systemClock);
  await replica.propose(
    {
      type: "applyConfig",
      config: other.config.replicated,
      yaml: other.text,
      source: "file",
      fileHash: "",
      ifRevision: 0,
    },
    "file:c2",
  );
  const keeper = new ConfigFileSync({
    coordinatorId: "c1",
    directory,
    source: null,
    isAlone: false,
    extensions: {},
    replica,
    clock: systemClock,
    logger: silentLogger,
    signal: t.signal,
  });
  t.after(() => keeper.close());

  assert.equal(await keeper.apply(own, { isAgreed: false }), false);

  assert.equal(replica.state.config.value.balancers["web-haproxy"]?.target?.path, "/other/lb.cfg");
});

test("a cluster that an older version made from an x- key needs confirmation to go only if it has nodes", async (t) => {
  const upgrade = async (nodes: string): Promise<readonly string[]> => {
    const text = `x-defaults: &d {type: tcp, nodes: [${nodes}]}\nclusters: {web: *d}`;
    const asBefore = `clusters: {x-defaults: &d {type: tcp, nodes: [${nodes}]}, web: *d}`;
    const config = parseConfigText(asBefore, "test.yaml").replicated;
    const replica = machineReplica(systemClock);
    await replica.propose(
      { type: "applyConfig", config, yaml: text, source: "file", fileHash: "", ifRevision: 0 },
      "file:c1",
    );
    const keeper = new ConfigFileSync({
      coordinatorId: "c1",
      directory: await temporaryFolder(t),
      source: null,
      isAlone: true,
      extensions: {},
      replica,
      clock: systemClock,
      logger: silentLogger,
      signal: t.signal,
    });
    t.after(() => keeper.close());
    await keeper.apply({ text, config: parseConfigText(text, "test.yaml") }, { isAgreed: false });
    return Object.keys(replica.state.config.value.clusters);
  };

  assert.deepEqual(await upgrade(""), ["web"]);
  await assert.rejects(upgrade("10.0.0.1:80"), /needs confirmation: it removes cluster "x-defaults"/);
});

test("frontends on one address that an older version accepted are a problem in the status, and block no other edit", async (t) => {
  const read = (nodes: string, port: number): ConfigFile => {
    const text = `clusters: {a: {type: http, nodes: [${nodes}]}, b: {type: http}}
balancers: {edge: {type: haproxy, mode: file, clusters: [a, b], frontends: {a: {bind: ${port}}, b: {bind: ${port}}}}}`;
    return { text, config: parseConfigText(text, "test.yaml") };
  };
  const stored = read("", 80);
  const replica = machineReplica(systemClock);
  await replica.propose(
    {
      type: "applyConfig",
      config: stored.config.replicated,
      yaml: stored.text,
      source: "file",
      fileHash: "",
      ifRevision: 0,
    },
    "file:c1",
  );
  const keeper = new ConfigFileSync({
    coordinatorId: "c1",
    directory: await temporaryFolder(t),
    source: null,
    isAlone: true,
    extensions: {},
    replica,
    clock: systemClock,
    logger: silentLogger,
    signal: t.signal,
  });
  t.after(() => keeper.close());

  assert.equal(await keeper.apply(stored, { isAgreed: false }), false);
  assert.equal(await keeper.apply(read("127.0.0.1:1", 80), { isAgreed: false }), true);
  await assert.rejects(keeper.apply(read("127.0.0.1:1", 81), { isAgreed: false }), /both listen on :81/);

  assert.match(conflictProblems({ replica })[0]?.message ?? "", /"a" and frontend "b" both listen on :80/);
});
