import assert from "node:assert/strict";
import { systemClock } from "../../common/async/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import { silentLogger } from "../../common/logging/logger.js";
import { atEnd, temporaryFolder } from "../../test/support/at-end.js";
import { longTest } from "../../test/support/effort.js";
import { openLog, startEtcd } from "../../test/support/etcd-fixture.js";
import { openInEtcd } from "./open-in-etcd.js";
import { newTierFile, readTierFile } from "./tier-file.js";

longTest("a member refuses an etcd that has lost its state or holds another tier", async (t) => {
  const { config: etcd } = await startEtcd(t);
  const dataDir = await temporaryFolder(t);
  const text = `clusters: {}\ncoordinator: {id: c1, data_dir: ${dataDir}}`;
  const options = {
    config: parseConfigText(text, "clusterduck.yaml", {}).coordinator,
    etcd,
    address: "127.0.0.1:9910",
    clock: systemClock,
    logger: silentLogger,
    signal: new AbortController().signal,
    onWaiting: () => undefined,
  };
  const open = async (): Promise<void> => {
    const { log } = await openInEtcd(options, { ...newTierFile("c1"), clusterId: "tier-1", isInEtcd: true });
    atEnd(t, () => log.close());
  };

  // The second attempt shows that the first has neither created a tier nor kept the directory locked.
  for (let attempt = 0; attempt < 2; attempt++)
    await assert.rejects(open, { code: "CONFLICT", message: /tier-1 is missing from etcd/ });
  await openLog(t, etcd, "other");
  await assert.rejects(open, { code: "CONFLICT", message: /tier-1, but etcd holds/ });

  assert.equal(await readTierFile(dataDir), null);
});
