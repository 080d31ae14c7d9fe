import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { AgentPublisher } from "../../../coordinator/fleet/agent-publisher.js";

/** A publisher with 1,000 agents. `updates` counts the service lists that the first agent is sent. */
async function startPublisher() {
  const clock = new VirtualClock();
  const fleet = { clock, updates: 0, change: (): void => undefined };
  const hello = { id: "a", answersDiscovery: true, serverCommands: [] };
  const connection = {
    sendTls: () => undefined,
    sendPoolOrders: () => undefined,
    sendServices: () => fleet.updates++,
  };
  const agents = new Map(
    Array.from({ length: 1_000 }, (_, at) => [at, { hello, connection: at === 0 ? connection : null }]),
  );
  const state = { nodes: new Map(), agents: new Map(), poolServers: new Map() };
  const services = { onChange: (listener: () => void) => (fleet.change = listener) };
  const publisher = new AgentPublisher(
    { replica: { state }, services, clock } as never,
    {} as never,
    agents as never,
  );
  publisher.sendInitialState(hello as never, connection as never);
  await clock.advance(1);
  fleet.updates = 0;
  return Object.assign(fleet, {
    join: (count: number): void => {
      const applied = { command: { type: "agentFound" }, result: { isAccepted: true } };
      for (let joined = 0; joined < count; joined++) publisher.onStateChange(applied as never);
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
