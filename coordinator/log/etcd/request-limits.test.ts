/** Transactions against a real etcd's --max-txn-ops and --max-request-bytes. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import type { EtcdConfig } from "../../../common/config/schema/store.js";
import { ClusterduckError } from "../../../common/errors.js";
import { longTest } from "../../../test/support/effort.js";
import { openClient, openLog, readEntries, startEtcd } from "../../../test/support/etcd-fixture.js";
import { concatPieces } from "../../../test/support/snapshots.js";
import { EtcdClient } from "./client/client.js";
import { EtcdKeys } from "./keys.js";
import { restoreIntoEtcd } from "./restore-into-etcd.js";
import { ETCD_FORMAT, RESTORING_FORMAT, TierRecord } from "./tier-record.js";

const LOWEST_LIMITS = ["--max-txn-ops", "8", "--max-request-bytes", "16384"];
const keys = new EtcdKeys("/clusterduck");
const STATE = new Uint8Array(randomBytes(50_000));
const REMOVED = Array.from({ length: 150 }, (_, at) => `old${at}`);

function restore(
  etcd: EtcdConfig,
  options: Partial<Parameters<typeof restoreIntoEtcd>[0]> = {},
): Promise<void> {
  return restoreIntoEtcd({
    etcd,
    snapshot: { last: { index: 70, term: 3 }, data: [STATE] },
    clusterId: "tier",
    members: new Map([["c2", { address: "c2:9910", diskId: "disk-c2" }]]),
    removed: REMOVED,
    confirm: async () => undefined,
    ...options,
  });
}

async function recordOf(client: EtcdClient): Promise<TierRecord> {
  const record = new TierRecord(keys);
  record.reset(await client.range(keys.tier));
  return record;
}

longTest("batches, large entries and snapshots adapt to low request limits", async (t) => {
  const { config } = await startEtcd(t, { flags: LOWEST_LIMITS });
  const log = await openLog(t, config, "c1", { timeoutMs: 60_000 });
  // The last size also exceeds the limit of etcd's gRPC server, which has its own error.
  const payloads = [...Array<number>(40).fill(10), ...Array<number>(10).fill(3_000), 20_000, 600_000].map(
    (size) => randomBytes(size),
  );

  const positions = await Promise.all(payloads.map((payload) => log.propose(payload)));

  const other = await openLog(t, config, "c2");
  assert.deepEqual(
    (await readEntries(other, 0)).map(({ payload }) => payload),
    payloads,
  );
  await other.saveSnapshot({ last: positions.at(-1) ?? assert.fail(), data: [STATE] });
  assert.deepEqual(await concatPieces((await other.loadSnapshot())?.data), STATE);
});

longTest("a limit that no transaction fits into is reported with the flag to raise", async (t) => {
  const { config } = await startEtcd(t, { flags: ["--max-txn-ops", "3"] });
  const log = await openLog(t, config, "c1", { timeoutMs: 2_000 });

  await assert.rejects(log.propose(Buffer.from("a")), {
    message: /too many operations/,
    hint: /--max-txn-ops/,
  });
});

longTest("a restore writes and replaces more IDs than fit into a transaction", async (t) => {
  const { config } = await startEtcd(t, { flags: LOWEST_LIMITS });
  const client = openClient(t, config);

  await restore(config);

  const first = await recordOf(client);
  assert.deepEqual(
    REMOVED.filter((id) => first.isRemoved(id)),
    REMOVED,
  );
  assert.equal(first.identity?.format, ETCD_FORMAT);

  await restore(config, { removed: ["new"] });

  const second = await recordOf(client);
  assert.deepEqual(
    [...REMOVED, "new"].filter((id) => second.isRemoved(id)),
    ["new"],
  );
  assert.equal((await client.range(keys.allParts("snapshots"))).kvs.length, second.snapshot?.parts);
});

longTest("the first coordinator finishes a restore that was interrupted", async (t) => {
  const { config } = await startEtcd(t);
  const client = openClient(t, config);
  const transact = client.transact.bind(client);
  const broken = t.mock.method(
    EtcdClient.prototype,
    "transact",
    async (request: Parameters<typeof transact>[0]) => {
      if ((await recordOf(client)).isRemoved("old0"))
        throw new ClusterduckError("UNREACHABLE", "connection lost");
      return transact(request);
    },
  );
  await assert.rejects(restore(config), { hint: /first coordinator that starts finishes the restore/ });
  broken.mock.restore();
  assert.equal((await recordOf(client)).identity?.format, RESTORING_FORMAT);

  await assert.rejects(openLog(t, config, "old149"), { message: /was removed/ });
  const log = await openLog(t, config, "c1");

  assert.deepEqual(log.members(), ["c1", "c2"]);
  assert.deepEqual(await concatPieces((await log.loadSnapshot())?.data), STATE);
});

longTest("a restore changes nothing if a coordinator starts while the operator confirms", async (t) => {
  const { config } = await startEtcd(t);
  await (await openLog(t, config, "c1")).close();
  const client = openClient(t, config);
  const { identity } = await recordOf(client);

  const restored = restore(config, { confirm: async () => void (await openLog(t, config, "c1")) });

  await assert.rejects(restored, { code: "CONFLICT", message: /a coordinator started/ });
  assert.deepEqual((await recordOf(client)).identity, identity);
  assert.deepEqual((await client.range(keys.allParts("snapshots"))).kvs, []);
});
