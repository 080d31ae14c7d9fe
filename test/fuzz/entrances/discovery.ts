/** Programs that ask an agent where services are: DNS by UDP and TCP, HTTP, and HAProxy's agent checks. */
import { createSocket } from "node:dgram";
import { connect } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { encode } from "dns-packet";
import type { Chance } from "../chance.js";
import type { OpenInterface } from "../entrance.js";
import { mangled, mangledText } from "../mangle.js";
import { send } from "./raw.js";

const HOST = "127.0.0.1";
const NAMES = [
  ...["duck", "well.service.duck", "_web._tcp.service.duck", "primary.cache.service.duck", "example.org"],
  ...[
    "10-0-0-1.addr.duck",
    "fd00-0-0-0-0-0-0-1.addr.duck",
    "fe80--1%eth0.addr.duck",
    "--ffff-1.2.3.4.addr.duck",
  ],
];
const REQUESTS = [
  "",
  "/well/nodes?in=rotation",
  "/cache/nodes?role=primary",
  "/w%65b/nodes?index=1&wait=1s",
].map((path) => `GET /v1/clusters${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
/** The record by which a question offers EDNS. */
const EXTENSION = Buffer.from("00002904d0000000000000", "hex");
const QUESTION_BYTES_MAX = 60_000;
const ANSWER_BYTES_MAX = 1_232;
const ANSWERED_MS = 30;

export const openDiscovery: OpenInterface = async ({ discovery: { dns, http, agentCheck }, well }) => ({
  name: "discovery",
  talk: async (chance) => {
    if (chance.oneIn(5)) {
      await send(connect(agentCheck, HOST), mangledText(`well/${well}\n`, chance, REQUESTS));
      return;
    }
    if (chance.oneIn(3)) {
      await send(connect(http, HOST), mangledText(chance.pick(REQUESTS), chance, REQUESTS));
      return;
    }
    const questions = Array.from({ length: 1 + chance.size(50) }, () => anyQuestion(chance));
    if (chance.oneIn(2)) return askByDatagrams(dns, questions);
    const framed = questions.flatMap((bytes) => [Buffer.of(bytes.length >> 8, bytes.length & 0xff), bytes]);
    await send(connect(dns, HOST), Buffer.concat(framed));
  },
  close: () => undefined,
});

function anyQuestion(chance: Chance): Buffer {
  const known = chance.pick(NAMES);
  const name = chance.oneIn(2) ? known : mangledText(known, chance, NAMES).toString().slice(0, 300);
  const type = chance.pick(["A", "AAAA", "SRV", "SOA", "AXFR"] as const);
  const bytes = Buffer.concat([encode({ type: "query", questions: [{ name, type }] }), EXTENSION]);
  // How many additional records count.
  bytes.writeUInt16BE(chance.below(2), 10);
  return chance.oneIn(2) ? bytes : mangled(bytes, chance).subarray(0, QUESTION_BYTES_MAX);
}

async function askByDatagrams(port: number, questions: readonly Buffer[]): Promise<void> {
  let largest = 0;
  const socket = createSocket("udp4", ({ length }) => (largest = Math.max(largest, length)));
  for (const question of questions) socket.send(question, port, HOST, () => undefined);
  await delay(ANSWERED_MS);
  socket.close();
  if (largest > ANSWER_BYTES_MAX) throw new Error(`a datagram of ${largest} bytes came back`);
}
