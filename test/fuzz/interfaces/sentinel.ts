/** Fuzzes the Redis Sentinel protocol server. */
import { connect } from "node:net";
import type { OpenInterface } from "../fuzz-interface.js";
import { mangledText } from "../mangle.js";
import { sendRawBytes } from "./raw.js";

const LINES = [
  "PING",
  "HELLO 3",
  "SENTINEL masters",
  "SENTINEL master cache",
  "SENTINEL sentinels cache",
  "INFO",
  "ROLE",
];
LINES.push("SENTINEL get-master-addr-by-name cache", "SENTINEL replicas cache", "CLIENT SETNAME a", "QUIT");
LINES.push("SENTINEL ckquorum cache", "SENTINEL is-master-down-by-addr 127.0.0.1 1 0 *", "SENTINEL myid");
LINES.push(
  "SENTINEL config get *",
  "SENTINEL failover cache",
  "SENTINEL reset *",
  "SENTINEL set cache quorum 2",
);
LINES.push("HELLO 2 AUTH default a SETNAME b", "AUTH default a", "CLIENT ID");
LINES.push("SUBSCRIBE +switch-master", "PSUBSCRIBE *", "UNSUBSCRIBE", "PUNSUBSCRIBE *", "AUTH a");

const COMMANDS = LINES.map((line) => {
  const words = line.split(" ").map((word) => `$${word.length}\r\n${word}\r\n`);
  return `*${words.length}\r\n${words.join("")}`;
});

export const openSentinel: OpenInterface = async ({ sentinelPort }) => ({
  name: "Sentinel",
  converse: async (chance) => {
    const commands = Array.from({ length: 1 + chance.size(200) }, () =>
      chance.oneIn(5) ? `${chance.pick(LINES)}\r\n` : chance.pick(COMMANDS),
    );
    const text = commands.join("");
    await sendRawBytes(
      connect({ host: "127.0.0.1", port: sentinelPort }),
      chance.oneIn(4) ? Buffer.from(text) : mangledText(text, chance, COMMANDS),
    );
  },
  close: () => undefined,
});
