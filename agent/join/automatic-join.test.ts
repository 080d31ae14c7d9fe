import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { systemClock } from "../../common/async/clock.js";
import { ClusterduckError } from "../../common/errors.js";
import { silentLogger } from "../../common/logging/logger.js";
import type { TlsSource } from "../../common/tls/source.js";
import type { RunningAgent } from "../dependencies.js";
import { AutomaticJoin } from "./automatic-join.js";

test("a refused stream is retried, unless a newer stream has superseded it", async (context) => {
  const { signal } = context;
  const reconnected: (string | undefined)[] = [];
  const agent: Partial<RunningAgent> = {
    hasLeader: () => true,
    isConnected: () => true,
    reconnect: (address) => void reconnected.push(address),
  };
  const join = new AutomaticJoin({
    clock: { ...systemClock, sleep: async () => undefined },
    random: () => 0,
    logger: silentLogger,
    signal,
    tls: {} as TlsSource,
    config: () => assert.fail("An agent with a leader does not join"),
  });
  void join.run(agent as RunningAgent);
  const open = (): (() => Promise<void>) => {
    const responses = new Readable({ read: () => undefined });
    const stream = join.watch(() => responses)("c1.test:7400", Readable.from([]), signal);
    const reading = stream[Symbol.asyncIterator]().next();
    return async () => {
      responses.destroy(new ClusterduckError("CONFLICT", "refused"));
      await assert.rejects(reading, /refused/);
      await nextTurn();
    };
  };
  const [refuseOlder, refuseNewer] = [open(), open()];

  await refuseOlder();
  assert.equal(reconnected.length, 0);

  await refuseNewer();
  assert.deepEqual(reconnected, ["c1.test:7400"]);
});
