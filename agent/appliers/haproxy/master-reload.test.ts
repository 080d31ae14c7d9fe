import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { createServer } from "node:net";
import { once } from "node:events";
import { join } from "node:path";

import { systemClock } from "../../../common/async/clock.js";
import { atEnd, temporaryFolder } from "../../../test/support/at-end.js";
import type { ReloadOutcome } from "../file/driver.js";
import { parseShowProc, reloadByMaster } from "./master-reload.js";

test("the newest worker is the one with zero reloads", () => {
  const text = [
    "#<PID>          <type>          <reloads>       <uptime>        <version>",
    "7324            master          3 [failed: 0]   0d00h00m35s     2.6.12-1",
    "# workers",
    "7746            worker          0               0d00h00m00s     2.6.12-1",
    "# old workers",
    "7411            worker          1               0d00h00m34s     2.6.12-1",
  ].join("\n");

  assert.deepEqual(parseShowProc(text), { reloads: 3, failed: 0, newestWorker: 7746 });
});

test("after a failed reload there is no new worker, and the master counts the failure", () => {
  const text = [
    "7324            master          2 [failed: 1]   0d00h00m35s     2.6.12-1",
    "7411            worker          1               0d00h00m34s     2.6.12-1",
  ].join("\n");

  assert.deepEqual(parseShowProc(text), { reloads: 2, failed: 1, newestWorker: null });
});

test("HAProxy 2.4 has no failure count and an extra column", () => {
  const header =
    "#<PID>          <type>          <relative PID>  <reloads>       <uptime>        <version>      ";
  const loaded = [
    header,
    "5757            master          0               1               0d00h00m01s     2.4.0-6cbbecf09",
    "# workers",
    "5786            worker          1               0               0d00h00m00s     2.4.0-6cbbecf09",
    "# programs",
  ].join("\n");
  const refused = [
    header,
    "5757            master          0               2               0d00h00m02s     2.4.0-6cbbecf09",
    "# workers",
    "# old workers",
    "5786            worker          [was: 1]        1               0d00h00m01s     2.4.0-6cbbecf09",
    "# programs",
  ].join("\n");

  assert.deepEqual(parseShowProc(loaded), { reloads: 1, failed: null, newestWorker: 5786 });
  assert.deepEqual(parseShowProc(refused), { reloads: 2, failed: null, newestWorker: null });
});

test("the error of a failed reload quotes only the relevant alert", async (t) => {
  const answer = `Success=0
--
[NOTICE]   (8404) : Initializing new worker (8410)
[NOTICE]   (8410) : haproxy version is 3.4.0-64a335366
[ALERT]    (8410) : config : parsing [/etc/haproxy.cfg:27] : unknown keyword 'nonsense' in 'backend' section
[ALERT]    (8410) : config : Error(s) found in configuration file : /etc/haproxy.cfg
[ALERT]    (8410) : config : Fatal errors found in configuration.
[WARNING]  (8404) : Failed to load worker (8410) exited with code 1 (Exit)

`;

  const outcome = await reloadFakeMaster(t, () => answer);

  const problem =
    "HAProxy failed to reload: parsing [/etc/haproxy.cfg:27] : unknown keyword 'nonsense' in 'backend' section";
  assert.deepEqual(outcome, { kind: "rejected", problem });
});

test("the reload is retried while another one is in progress", async (t) => {
  let attempts = 0;

  // The responses of HAProxy 3.4.
  const outcome = await reloadFakeMaster(t, () =>
    ++attempts < 3 ? "Success=0\n--\nAnother reload is still in progress.\n\n" : "Success=1\n--\n\n",
  );

  assert.deepEqual([outcome, attempts], [{ kind: "reloaded", isVerified: true }, 3]);
});

/** Reloads a fake master that reports a new worker after each `reload`. */
async function reloadFakeMaster(t: TestContext, answer: () => string): Promise<ReloadOutcome> {
  const socket = join(await temporaryFolder(t), "m.sock");
  let worker = 2;
  const answerTo = (line: string): string => {
    if (line !== "reload\n")
      return `1  master  0  [failed: 0]  0d00h00m01s  3.4.0\n${worker}  worker  0  0d00h00m01s  3.4.0\n`;
    worker += 1;
    return answer();
  };
  const server = createServer({ allowHalfOpen: true }, (client) =>
    client.once("data", (line) => client.end(answerTo(line.toString()))),
  );
  server.listen(socket);
  await once(server, "listening");
  atEnd(t, () => void server.close());
  const signal = new AbortController().signal;
  return reloadByMaster(socket, {
    clock: systemClock,
    signal,
    worker: () => Promise.resolve(null),
    settleMs: 0,
  });
}
