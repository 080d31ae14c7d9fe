/** The state machine and the agent load the fixtures of every feature level completely. No daemon runs here. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { StateStore } from "../../agent/state-store.js";
import { parseConfigText } from "../../common/config/load.js";
import { realDisk } from "../../coordinator/log/storage/disk.js";
import { readDirectory } from "../../coordinator/log/storage/read-directory.js";
import { readSnapshotFile } from "../../coordinator/log/storage/snapshot-file.js";
import type { Command } from "../../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { StateMachine } from "../../coordinator/state/machine.js";
import type { StateView } from "../../coordinator/state/model.js";
import { currentPrimary, primaryRecord } from "../../coordinator/state/failover/primary.js";
import { temporaryFolder } from "../support/at-end.js";
import { FIXTURE_LEVELS, shownAt, unpack } from "../support/stored/fixture.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const ADD_A_DEFAULT =
  "Make the new field optional, or give it a default in coordinator/state/migrations/migrate.ts";
const [FORMER_PRIMARY, PRIMARY] = ["127.0.0.1:6401", "127.0.0.1:6402"];

test("the current feature level has a fixture", () => {
  assert.ok(
    FIXTURE_LEVELS.includes(FEATURE_LEVEL),
    `Record test/fixtures/level-${FEATURE_LEVEL} with: npm run fixture`,
  );
});

test("every loaded command and record has all fields that its type requires today", async (t) => {
  const folder = await temporaryFolder(t);
  const lines = [
    `import type { Command } from ${JSON.stringify(join(ROOT, "coordinator/state/commands.js"))};`,
    `import type { StateView } from ${JSON.stringify(join(ROOT, "coordinator/state/model.js"))};`,
    "type Plain<T> = T extends ReadonlyMap<string, infer Value> ? readonly Value[] : T;",
    "type State = { [Key in keyof StateView]: Plain<StateView[Key]> };",
  ];
  const declare = (name: string, type: string, value: unknown): void => {
    const literal = JSON.stringify(value, (_key, each: unknown) =>
      each instanceof Map ? [...each.values()] : each,
    );
    lines.push(`export const ${name}: ${type} = ${literal};`);
  };
  for (const level of FIXTURE_LEVELS) {
    const raft = await unpack(t, level, "raft");
    declare(`log${level}`, "Command[]", (await replayLog(raft)).commands);
    declare(`backup${level}`, "State", await loadBackup(raft));
    if (level >= 14) declare(`redis${level}`, "State", await loadBackup(await unpack(t, level, "redis")));
  }
  writeFileSync(join(folder, "stored.mts"), lines.join("\n"));
  const compilerOptions = { typeRoots: [join(ROOT, "node_modules/@types")] };
  const project = { extends: join(ROOT, "tsconfig.json"), compilerOptions, include: ["stored.mts"] };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(project));

  const { status, stdout, stderr } = spawnSync(join(ROOT, "node_modules/.bin/tsc"), ["-p", folder], {
    encoding: "utf8",
  });

  assert.equal(status, 0, `${stdout}${stderr}${ADD_A_DEFAULT}`);
});

for (const level of FIXTURE_LEVELS) {
  test(`the log and the backup of level ${level} hold the configuration and nodes that its duckctl showed`, async (t) => {
    const folder = await unpack(t, level, "raft");
    const parsed = parseConfigText(
      readFileSync(join(folder, "applied.yaml"), "utf8"),
      "applied.yaml",
    ).replicated;
    type Node = { cluster: string; addr: string; state: string; active: boolean; since: string };
    const shown = (shownAt(level).raft.answers["nodes list"] as readonly Node[]).map(
      ({ cluster, addr, state, active, since }) =>
        [`${cluster}/${addr}`, [state, active, Date.parse(since)]] as const,
    );

    for (const state of [(await replayLog(folder)).state, await loadBackup(folder)]) {
      const nodes = [...state.nodes].map(
        ([key, node]) => [key, [node.state, node.rotation.place === "in", node.sinceMs]] as const,
      );
      assert.equal(state.featureLevel.level, level);
      assert.deepEqual(state.config.value, parsed);
      assert.deepEqual(new Map(nodes), new Map(shown));
    }
  });
}

for (const level of FIXTURE_LEVELS.filter((each) => each >= 14)) {
  test(`the state after a Redis failover at level ${level} can be loaded`, async (t) => {
    const folder = await unpack(t, level, "redis");

    const state = await loadBackup(folder);
    const { fencing, nodes } = await new StateStore(join(folder, "agent")).load();

    const record = primaryRecord(state, "cache");
    assert.equal(state.featureLevel.level, level);
    assert.equal(currentPrimary(state, "cache")?.node.addr, PRIMARY);
    assert.ok(record?.end.run);
    assert.equal(fencing[`cache/${PRIMARY}`]?.runId, record.end.run);
    assert.deepEqual(nodes[0]?.guard, { others: [PRIMARY] });
    if (level === 14) return;
    assert.equal(record?.replication?.replicas[FORMER_PRIMARY]?.exclusion, null);
    assert.equal(record?.backups?.[0]?.addr, FORMER_PRIMARY);
    assert.deepEqual(fencing[`cache/${FORMER_PRIMARY}`]?.upstream, { addr: PRIMARY, runId: record?.end.run });
    if (level < 20) return;
    assert.equal(primaryRecord(state, "trial")?.to, PRIMARY);
    assert.equal(state.predictions[0]?.end?.result, "recovered");
    assert.deepEqual(nodes.at(-1)?.observedGuard, { others: [FORMER_PRIMARY] });
  });
}

async function loadBackup(folder: string): Promise<StateView> {
  const machine = new StateMachine();
  await machine.load((await readSnapshotFile(realDisk, join(folder, "backup.snap"))).data);
  return machine.view;
}

async function replayLog(folder: string): Promise<{ state: StateView; commands: readonly Command[] }> {
  const { replay } = await readDirectory(realDisk, join(folder, "data-log"));
  const machine = new StateMachine();
  const commands = replay.entries.flatMap(({ index, term, kind, payload }) => {
    return (
      machine.apply({ index, term, payload: kind === "command" ? payload : new Uint8Array() }).command ?? []
    );
  });
  return { state: machine.view, commands };
}
