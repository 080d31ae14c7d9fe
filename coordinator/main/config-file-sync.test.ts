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
import { conflictProblems } from "../api/status/problems/balancer-problems.js";
import { FEATURE_LEVEL } from "../state/features.js";
import { ConfigFileSync } from "./config-file-sync.js";
import { configHashOf } from "./file-config.js";
import type { ConfigFile } from "./file-config.js";

test("the first configuration waits for the feature level that run_on needs", async (t) => {
  const trigger = "{on: active, run_on: coordinators, do: [{type: shell, commands: [date]}]}";
  const text = `clusters: {web: {type: tcp, triggers: [${trigger}]}}`;
  const replica = machineReplica(systemClock);
  const committed: unknown[] = [];
  replica.onApplied(({ command }) => committed.push(command?.type));
  // The other coordinators report their feature levels during the wait.
  const sleep = async (): Promise<void> => {
    await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "test" }, "leader");
  };
  const sync = new ConfigFileSync({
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
  t.after(() => sync.close());

  await sync.apply({ text, config: parseConfigText(text, "test.yaml") }, { isAgreed: false });

  assert.deepEqual(committed, ["raiseFeatureLevel", "applyConfig"]);
});

test("an upgrade is not an edit of the file, although the older program computed another hash", async (t) => {
  const read = (host: string): ConfigFile => {
    const text = `clusters: {web: {type: tcp, balancers: [{type: haproxy, path: lb.cfg, reload: none}]}}`;
    return { text, config: parseConfigText(text, `/${host}/clusterduck.yaml`) };
  };
  const [own, other] = [read("own"), read("other")];
  const directory = await temporaryFolder(t);
  const hash = configHashOf(withoutFields(own.config.replicated, "template", "check", "health"));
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
  const sync = new ConfigFileSync({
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
  t.after(() => sync.close());

  assert.deepEqual(await sync.apply(own, { isAgreed: false }), { hasChanged: false });

  assert.equal(replica.state.config.value.balancers["web-haproxy"]?.target?.path, "/other/lb.cfg");
});

test("removing a cluster that an older version made from an x- key needs confirmation only if it has nodes", async (t) => {
  const upgrade = async (nodes: string): Promise<readonly string[]> => {
    const text = `x-defaults: &d {type: tcp, nodes: [${nodes}]}\nclusters: {web: *d}`;
    const asBefore = `clusters: {x-defaults: &d {type: tcp, nodes: [${nodes}]}, web: *d}`;
    const config = parseConfigText(asBefore, "test.yaml").replicated;
    const replica = machineReplica(systemClock);
    await replica.propose(
      { type: "applyConfig", config, yaml: text, source: "file", fileHash: "", ifRevision: 0 },
      "file:c1",
    );
    const sync = new ConfigFileSync({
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
    t.after(() => sync.close());
    await sync.apply({ text, config: parseConfigText(text, "test.yaml") }, { isAgreed: false });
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
  const sync = new ConfigFileSync({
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
  t.after(() => sync.close());

  assert.deepEqual(await sync.apply(stored, { isAgreed: false }), { hasChanged: false });
  assert.deepEqual(await sync.apply(read("127.0.0.1:1", 80), { isAgreed: false }), { hasChanged: true });
  await assert.rejects(sync.apply(read("127.0.0.1:1", 81), { isAgreed: false }), /both listen on :81/);

  assert.match(conflictProblems({ replica })[0]?.message ?? "", /"a" and frontend "b" both listen on :80/);
});
