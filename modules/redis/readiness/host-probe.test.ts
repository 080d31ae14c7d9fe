import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import { parseConfigText } from "../../../common/config/load.js";
import { atEnd } from "../../../test/support/at-end.js";
import { temporaryFolder } from "../../../test/support/coordinator-program.js";
import { IncidentTier } from "../../../test/support/incident-tier.js";
import { startRedis } from "../../../test/support/redis-server.js";
import { probeFromThisHost } from "./host-probe.js";

test("a probe distinguishes unusable files, a rejected login and a failed connection, and writes nothing", async (t) => {
  const server = await startRedis({ config: { requirepass: "right" } });
  atEnd(t, () => server.stop());
  const dataDir = temporaryFolder(t);
  const garbage = join(dataDir, "garbage");
  writeFileSync(garbage, "stale");
  const failureWith = async (keys: string): Promise<string | undefined> => {
    const yaml = `clusters: {cache: {type: redis, nodes: ["${server.addr}"], health_checks: [{type: info, ${keys}}]}}`;
    const { clusters } = parseConfigText(yaml, "/duck.yaml", { ONLY_ELSEWHERE: "right" }).replicated;
    const state = new IncidentTier(...Object.values(clusters)).machine.view;
    const { servers, backupError } = await probeFromThisHost("cache", {
      state,
      dataDir,
      clock: systemClock,
      signal: t.signal,
    });
    assert.equal(backupError, "");
    return servers[0]?.failure;
  };

  assert.equal(await failureWith('password: "${ONLY_ELSEWHERE}"'), "");
  assert.equal(await failureWith(`password_file: ${garbage}`), "login");
  assert.equal(await failureWith(`password_file: ${dataDir}`), "files");
  assert.equal(await failureWith("tls: {ca_file: /absent}"), "files");
  assert.equal(await failureWith(`tls: {cert_file: ${garbage}, key_file: ${garbage}}`), "files");
  await server.stop();
  assert.equal(await failureWith("password: right"), "unreachable");
  assert.deepEqual(readdirSync(dataDir), ["garbage"]);
});
