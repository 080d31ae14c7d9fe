import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { test } from "node:test";
import { until } from "../../test/support/until.js";
import { limitConnections } from "./connection-limit.js";

test("one address is limited to a share of the connections, and can connect again after closing some", async (t) => {
  const server = createServer((socket) => socket.on("error", () => undefined).resume());
  limitConnections(server, { connectionsMax: 8 });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const open: Socket[] = [];
  t.after(() => {
    for (const socket of open) socket.destroy();
    server.close();
  });
  const { port } = server.address() as AddressInfo;
  const connectFrom = (localAddress: string): Socket => {
    const socket = connect({ port, host: "127.0.0.1", localAddress }).on("error", () => undefined);
    open.push(socket);
    return socket;
  };
  const countOf = (sockets: readonly Socket[]): number => sockets.filter(({ closed }) => !closed).length;

  const greedy = Array.from({ length: 20 }, () => connectFrom("127.0.0.1"));
  await until(() => countOf(greedy) === 2, "two places are left to the first address");
  const other = connectFrom("127.0.0.2");
  await once(other, "connect");
  for (const socket of greedy) socket.destroy();
  await until(
    () => new Promise<boolean>((resolve) => server.getConnections((_, count) => resolve(count === 1))),
    "its places are free",
  );
  const again = connectFrom("127.0.0.1");
  await once(again, "connect");
  await new Promise((resolve) => server.getConnections(resolve));

  assert.deepEqual([other.closed, again.closed], [false, false]);
});
