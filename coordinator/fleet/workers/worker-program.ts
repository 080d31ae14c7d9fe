/** A stream worker process, which holds agent connections and exits with its coordinator. */
import type { Socket } from "node:net";
import { applyHttp2Workarounds } from "../../../common/net/http2-workarounds.js";
import { StreamRelay } from "./relay.js";
import type { ToWorker } from "./worker-protocol.js";

applyHttp2Workarounds();
// Terminals and systemd signal the whole process group. The coordinator decides when the agents' streams end.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => undefined);
process.once("disconnect", () => process.exit());

const relay = new StreamRelay(
  (batch, onSent) => void process.send?.(batch, onSent),
  () => process.exit(),
);
process.on("message", (batch: readonly ToWorker[], socket?: Socket) => {
  for (const message of batch) relay.handle(message, socket);
});
