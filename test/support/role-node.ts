/** A fake member of a replicated service, with a status API like Patroni's on a second port. */
import type { TestContext } from "node:test";

import { atEnd } from "./at-end.js";
import { startFakeServer } from "./fake-server.js";

export type RoleNode = {
  /** The service, which greets each client with this address. */
  readonly addr: string;
  readonly apiPort: number;
  /** The API returns 200 for the path `/ROLE`, and 503 for others. `dead` closes connections, and `frozen` hangs. */
  role: "primary" | "replica" | "none" | "dead" | "frozen";
  /** Called after the status of each request is chosen. */
  onRequest: (path: string) => void;
  readonly stop: () => Promise<unknown>;
};

export async function startRoleNode(t: TestContext, role: RoleNode["role"]): Promise<RoleNode> {
  const service = await startFakeServer((socket) => void socket.resume().write(node.addr));
  const api = await startFakeServer((socket) => {
    socket.once("data", (request) => {
      const path = String(request).split(" ")[1] ?? "";
      if (node.role === "frozen") return;
      if (node.role === "dead") return void socket.destroy();
      const status = path.split("?")[0] === `/${node.role}` ? "200 OK" : "503 Service Unavailable";
      node.onRequest(path);
      socket.end(`HTTP/1.0 ${status}\r\n\r\n{"state": "running"}`);
    });
  });
  const stop = () => Promise.all([service.stop(), api.stop()]);
  atEnd(t, stop);
  const node: RoleNode = { addr: service.addr, apiPort: api.port, role, onRequest: () => undefined, stop };
  return node;
}
