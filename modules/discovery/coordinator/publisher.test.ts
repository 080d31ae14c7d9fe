import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { DiscoveryPublisher } from "./publisher.js";

/** A publisher with 1,000 agents. `updates` counts the service lists that the first agent is sent. */
async function startPublisher() {
  const clock = new VirtualClock();
  const fleet = { clock, updates: 0, change: (): void => undefined };
  let onApplied = (_applied: unknown): void => undefined;
  const replica = {
    state: { nodes: new Map(), agents: new Map() },
    onApplied: (listener: typeof onApplied) => (onApplied = listener),
  };
  const services = { onChange: (listener: () => void) => (fleet.change = listener) };
  const publisher = new DiscoveryPublisher(
    { replica, fleet: { size: 1_000 }, clock } as never,
    services as never,
  );
  const lanes = { addFlag: () => () => fleet.updates++ };
  publisher.connect({ hello: {}, lanes, ended: new AbortController().signal } as never);
  await clock.advance(1);
  fleet.updates = 0;
  return Object.assign(fleet, {
    join: (count: number): void => {
      const applied = { command: { type: "agentFound" }, result: { isAccepted: true } };
      for (let joined = 0; joined < count; joined++) onApplied(applied);
    },
    changeFiveTimes: async (): Promise<void> => {
      for (let changes = 0; changes < 5; changes++) {
        fleet.change();
        await clock.advance(100);
      }
    },
  });
}

test("while many agents join, the first change of the services is sent immediately and the others together", async () => {
  const fleet = await startPublisher();
  fleet.join(500);

  await fleet.changeFiveTimes();
  assert.equal(fleet.updates, 1);
  await fleet.clock.advance(1_000);
  assert.equal(fleet.updates, 2);

  await fleet.clock.advance(20_000);
  assert.equal(fleet.updates, 2);
  await fleet.changeFiveTimes();
  assert.equal(fleet.updates, 7);
});

test("a few agents that join do not delay changes of the services", async () => {
  const fleet = await startPublisher();
  fleet.join(100);

  await fleet.changeFiveTimes();

  assert.equal(fleet.updates, 5);
});
