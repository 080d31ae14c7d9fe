import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../common/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import { silentLogger } from "../../common/logger.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { machineReplica } from "../../test/support/machine-replica.js";
import { FEATURE_LEVEL } from "../state/features.js";
import { ConfigKeeper } from "./config-keeper.js";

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
  const keeper = new ConfigKeeper({
    ...{ coordinatorId: "c1", directory: await temporaryFolder(t), source: null, isAlone: false },
    ...{ extensions: {}, replica, clock: { ...systemClock, sleep }, logger: silentLogger, signal: t.signal },
  });
  t.after(() => keeper.close());

  await keeper.take({ text, config: parseConfigText(text, "test.yaml") }, { isAgreed: false });

  assert.deepEqual(committed, ["raiseFeatureLevel", "applyConfig"]);
});
