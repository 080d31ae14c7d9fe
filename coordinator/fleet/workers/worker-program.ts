/** A process that holds agents' connections for its coordinator, and ends with it: see stream-workers.ts. */
import type { Socket } from "node:net";
import { keepHttp2Handles } from "../../../common/net/http2-handles.js";
import { Relay } from "./relay.js";
import type { ToWorker } from "./words.js";

keepHttp2Handles();
// A terminal and systemd tell the whole group: the coordinator decides when its agents hear of that.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => undefined);
process.once("disconnect", () => process.exit());

const relay = new Relay(
  (words, onSent) => void process.send?.(words, onSent),
  () => process.exit(),
);
process.on("message", (words: readonly ToWorker[], socket?: Socket) => {
  for (const word of words) relay.hear(word, socket);
});
