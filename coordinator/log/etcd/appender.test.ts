import assert from "node:assert/strict";
import { test } from "node:test";

import type { ClusterduckError } from "../../../common/errors.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { Appender } from "./appender.js";
import type { RequestLimits } from "./client/connection.js";
import { EtcdKeys } from "./keys.js";

test("a snapshot that skips entries rejects the proposals already sent, and only the others are retried", async (t) => {
  const clock = new VirtualClock();
  const transactions: { readonly size: number; readonly conflict: () => void }[] = [];
  const appender: Appender = new Appender({
    clock,
    timeoutMs: 5_000,
    memberId: "c1",
    keys: new EtcdKeys("/test"),
    entries: { last: { index: 1, term: 1 }, revision: 1n },
    leader: () => ({ term: 1, revision: 1n }),
    catchUp: async () => appender.onSkipped(),
    client: {
      withinLimits: (work: (limits: RequestLimits) => Promise<void>) =>
        work({ bytes: 1_000, operations: 10 }),
      transact: ({ success }: { readonly success: readonly unknown[] }) =>
        new Promise((resolve) =>
          transactions.push({ size: success.length, conflict: () => resolve({ succeeded: false }) }),
        ),
    },
  } as unknown as ConstructorParameters<typeof Appender>[0]);
  void appender.run(t.signal);
  const rejected: string[] = [];
  for (const name of ["sent", "queued"]) {
    appender
      .add(Buffer.from(name))
      .catch(({ message }: ClusterduckError) => rejected.push(`${name}: ${message}`));
    await clock.settle();
  }

  transactions[0]?.conflict();
  await clock.settle();

  assert.equal(rejected.length, 1);
  assert.match(rejected[0] ?? "", /^sent: .*The outcome is unknown/);
  assert.deepEqual(
    transactions.map(({ size }) => size),
    [1, 1],
  );
});
