import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync, utimesSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Server } from "@grpc/grpc-js";

import { until } from "../../test/support/until.js";
import { removeDeadSockets } from "../net/dead-sockets.js";
import { listenAtSocket } from "./socket-listener.js";

test("whoever comes second, from another network namespace, takes the next name; a third is told", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "clusterduck-socket-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const paths = ["7400.sock", "7400.4026532239.sock"].map((name) => join(folder, name));

  const listeners = [await listenAtSocket(new Server(), paths, null)];
  listeners.push(await listenAtSocket(new Server(), paths, null));
  t.after(() => listeners.forEach((listener) => listener.close()));

  assert.deepEqual(
    listeners.map(({ path }) => path),
    paths,
  );
  await assert.rejects(listenAtSocket(new Server(), paths, null), /another coordinator listens there/);
});

test("what killed programs have left is removed; whoever listens, and whoever is about to, keeps its own", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "clusterduck-socket-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const listener = await listenAtSocket(new Server(), [join(folder, "7401.sock")], null);
  const names = ["127.0.0.2:7402.sock", "7403.4026532239.sock", "7404.sock", "haproxy.sock"];
  for (const name of names) await leaveDead(join(folder, name));
  const longAgo = new Date(Date.now() - 3_600_000);
  for (const name of ["7401.sock", ...names]) {
    if (name !== "7404.sock") utimesSync(join(folder, name), longAgo, longAgo);
  }

  const newest = await listenAtSocket(new Server(), [join(folder, "7400.sock")], null);
  t.after(() => [listener, newest].forEach((each) => each.close()));
  await until(() => !existsSync(join(folder, "7403.4026532239.sock")), "a dead socket is removed");
  await removeDeadSockets(folder);

  assert.deepEqual(readdirSync(folder).sort(), ["7400.sock", "7401.sock", "7404.sock", "haproxy.sock"]);
});

test("a dead socket that a neighbour removes at the same moment keeps nobody from listening", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "clusterduck-socket-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "7400.sock");
  await leaveDead(path);

  const listening = listenAtSocket(new Server(), [path], null);
  rmSync(path);

  (await listening).close();
});

/** As SIGKILL does: under another name it is not found by whoever would remove it. */
async function leaveDead(path: string): Promise<void> {
  const server = createServer().listen(`${path}.new`);
  await once(server, "listening");
  renameSync(`${path}.new`, path);
  server.close();
  await once(server, "close");
}
