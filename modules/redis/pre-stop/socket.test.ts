import assert from "node:assert/strict";
import { mkdtemp, readFile, rm, stat, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd } from "../../../test/support/at-end.js";
import { until } from "../../../test/support/until.js";
import { servePreStopSocket } from "./socket.js";

const echo = async (timeoutMs: number): Promise<string> => String(timeoutMs);

test("the pre-stop socket replies in order, rejects bad commands, and replaces no file or live socket", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), "duck-hook-"));
  atEnd(t, () => rm(folder, { recursive: true }));
  const [path, file] = [join(folder, "sock"), join(folder, "file")];
  await writeFile(file, "kept");
  const server = await servePreStopSocket(path, echo);
  atEnd(t, () => server.close());

  for (const bad of [path, file, join(folder, "absent", "sock"), join(folder, "x".repeat(120))])
    await assert.rejects(servePreStopSocket(bad, echo), { code: "LISTEN_FAILED" });
  let replies = "";
  connect(path)
    .on("data", (bytes) => (replies += String(bytes)))
    .write("pre-stop\r\nAUTH x\r\nPRE-STOP 0s\r\nPRE-STOP 1s 2s\r\nGET x\r\nPRE-STOP 7s\r\n");
  await until(() => replies.endsWith("7000\r\n"), "the last reply arrives");

  assert.match(replies, /^\$5\r\n20000\r\n\+OK\r\n-ERR Invalid timeout.*\r\n(-ERR This socket.*\r\n){2}\$4/);
  assert.equal(await readFile(file, "utf8"), "kept");
  assert.equal((await stat(path)).mode & 0o777, 0o660);
});
