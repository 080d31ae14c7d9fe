import assert from "node:assert/strict";
import { test } from "node:test";
import { Closers } from "../../common/async/closers.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { coordinatorPoolsHooks } from "./coordinator-hooks.js";

test("pool orders go only to agents that can run a server or have had one", () => {
  const poolServers = new Map([["1", { id: "1", agentId: "former", phase: "stopping" }]]);
  const replica = {
    state: { index: 1, poolServers },
    onApplied: () => undefined,
    onReplaced: () => undefined,
  };
  const hooks = coordinatorPoolsHooks({ replica, clock: new VirtualClock() } as never, new Closers());
  const builders = new Map<string, () => unknown>();
  for (const [id, serverCommands] of Object.entries({ able: ["serve"], former: [], other: [] })) {
    const addFlag = (_name: string, build: () => unknown) => {
      builders.set(id, build);
      return () => undefined;
    };
    hooks.connect?.({
      id,
      hello: { serverCommands },
      lanes: { addFlag },
      ended: new AbortController().signal,
    } as never);
  }
  const recipients = () => [...builders].flatMap(([id, build]) => (build() === null ? [] : id));

  assert.deepEqual(recipients(), ["able", "former"]);
  poolServers.clear();
  assert.deepEqual(recipients(), ["able", "former"]);
});
