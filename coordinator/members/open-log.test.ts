import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { readdir } from "node:fs/promises";
import { temporaryFolder } from "../../test/support/at-end.js";
import { openLog } from "./open-log.js";
import type { OpenLogOptions } from "./open-log.js";
import { TIER_FILE, newTierFile, readTierFile, writeTierFile } from "./tier-file.js";
import type { TierFile } from "./tier-file.js";

test("a member of a tier does not start standalone", (t) =>
  assertRefused(
    t,
    { stored: { clusterId: "tier-1" }, hasRaft: false },
    { code: "CONFIG_INVALID", message: /without a raft transport: .* tier tier-1/ },
  ));

test("a member that has lost its log does not start, because it could vote twice", (t) =>
  assertRefused(
    t,
    { stored: { clusterId: "tier-1", hasLog: true }, hasRaft: true },
    { code: "LOG_CORRUPT", hint: /duckctl coordinators remove c1/ },
  ));

test("a coordinator whose join was interrupted does not bootstrap its own tier", (t) =>
  assertRefused(
    t,
    { stored: {}, hasRaft: true },
    { code: "CONFLICT", message: /attempt to join .* did not finish/ },
  ));

/** Also asserts that the data directory is unchanged. */
async function assertRefused(
  t: TestContext,
  { stored, hasRaft }: { readonly stored: Partial<TierFile>; readonly hasRaft: boolean },
  error: object,
): Promise<void> {
  const dataDir = await temporaryFolder(t);
  await writeTierFile(dataDir, { ...newTierFile("c1"), ...stored });
  const before = await readTierFile(dataDir);
  const address = { host: "127.0.0.1", port: 9910 };
  const raft = { isEnabled: hasRaft, address, advertise: null, bootstrap: [] };
  const config = { id: "c1", dataDir, store: null, kubernetes: null, raft };

  await assert.rejects(openLog({ config } as unknown as OpenLogOptions), error);

  assert.deepEqual(await readdir(dataDir), [TIER_FILE]);
  assert.deepEqual(await readTierFile(dataDir), before);
}
