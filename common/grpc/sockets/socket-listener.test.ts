import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, statSync, utimesSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { Server } from "@grpc/grpc-js";

import { temporaryFolder } from "../../../test/support/at-end.js";
import { until } from "../../../test/support/until.js";
import { probeSocket, removeDeadSockets } from "../../net/dead-sockets.js";
import { listenAtSocket } from "./socket-listener.js";

test("a second listener takes the next path, and a third one fails", async (t) => {
  const folder = await temporaryFolder(t);
  const paths = ["7400.sock", "7400.4026532239.sock"].map((name) => join(folder, name));

  const listeners = [await listenAtSocket(new Server(), () => paths, null)];
  listeners.push(await listenAtSocket(new Server(), () => paths, null));
  t.after(() => listeners.forEach((listener) => listener.close()));

  assert.deepEqual(
    listeners.map(({ path }) => path),
    paths,
  );
  await assert.rejects(
    listenAtSocket(new Server(), () => paths, null),
    /another coordinator is listening there/,
  );
});

test("old stale sockets are removed, while live, recent and unrelated sockets stay", async (t) => {
  const folder = await temporaryFolder(t);
  const listener = await listenAtSocket(new Server(), () => [join(folder, "7401.sock")], null);
  const names = [
    "127.0.0.2:7402.sock",
    "7403.4026532239.sock",
    "7403.sock.net4026532239",
    "7404.sock",
    "haproxy.sock",
  ];
  for (const name of names) await leaveStaleSocket(join(folder, name));
  const longAgo = new Date(Date.now() - 3_600_000);
  for (const name of ["7401.sock", ...names]) {
    if (name !== "7404.sock") utimesSync(join(folder, name), longAgo, longAgo);
  }

  const newest = await listenAtSocket(new Server(), () => [join(folder, "7400.sock")], null);
  t.after(() => [listener, newest].forEach((each) => each.close()));
  await until(() => !existsSync(join(folder, "7403.4026532239.sock")), "a dead socket is removed");
  await removeDeadSockets(folder);

  assert.equal(existsSync(join(folder, "7403.sock.net4026532239")), false);
  assert.deepEqual(
    readdirSync(folder)
      .filter((name) => name.endsWith(".sock"))
      .sort(),
    ["7400.sock", "7401.sock", "7404.sock", "haproxy.sock"],
  );
});

test("listening succeeds if another process removes the stale socket at the same time", async (t) => {
  const folder = await temporaryFolder(t);
  const path = join(folder, "7400.sock");
  await leaveStaleSocket(path);

  const listening = listenAtSocket(new Server(), () => [path], null);
  rmSync(path);

  (await listening).close();
});

test("two listeners that start concurrently get different sockets", async (t) => {
  const folder = await temporaryFolder(t);
  const paths = ["7400.sock", "7400.4026532239.sock"].map((name) => join(folder, name));

  const listeners = await Promise.all(paths.map(() => listenAtSocket(new Server(), () => paths, null)));
  t.after(() => listeners.forEach((listener) => listener.close()));

  assert.deepEqual(new Set(listeners.map(({ path }) => path)), new Set(paths));
});

test("a socket whose directory is removed is recreated with mode 0600", async (t) => {
  const folder = join(await temporaryFolder(t), "sockets");
  const path = join(folder, "7400.sock");
  const paths = () => {
    mkdirSync(folder, { recursive: true });
    return [path];
  };
  const listener = await listenAtSocket(new Server(), paths, null);
  t.after(() => listener.close());

  rmSync(folder, { recursive: true });

  await until(async () => (await probeSocket(path)) === "open", "it is back");
  assert.equal(statSync(path).mode & 0o777, 0o600);
  listener.close();
  assert.equal(existsSync(path), false);
});

test("a coordinator whose path another one has taken moves to its next name, and leaves the other's socket", async (t) => {
  const folder = await temporaryFolder(t);
  const [shared, own] = [join(folder, "7400.sock"), join(folder, "7400.4026532239.sock")];
  const listener = await listenAtSocket(new Server(), () => [shared, own], null);
  t.after(() => listener.close());

  rmSync(shared);
  const other = createServer((socket) => socket.destroy()).listen(shared);
  t.after(() => other.close());

  await until(() => listener.path === own, "it moves");
  listener.close();
  assert.deepEqual([readdirSync(folder), await probeSocket(shared)], [["7400.sock"], "open"]);
});

test("a deleted socket is recreated under its previous name, even if the first name is free", async (t) => {
  const folder = await temporaryFolder(t);
  const [shared, own] = [join(folder, "7400.sock"), join(folder, "7400.4026532239.sock")];
  const first = await listenAtSocket(new Server(), () => [shared], null);
  const second = await listenAtSocket(new Server(), () => [shared, own], null);
  t.after(() => second.close());

  first.close();
  rmSync(own);

  await until(() => existsSync(own) || existsSync(shared), "it is back");
  assert.equal(existsSync(shared), false);
});

/** Leaves a stale socket, as SIGKILL does. The rename keeps `close` from removing it. */
async function leaveStaleSocket(path: string): Promise<void> {
  const server = createServer().listen(`${path}.new`);
  await once(server, "listening");
  renameSync(`${path}.new`, path);
  server.close();
  await once(server, "close");
}
