/** Fuzzes the agent's service discovery: DNS over UDP and TCP, HTTP, and HAProxy agent checks. */
import { createSocket } from "node:dgram";
import { connect } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { encode } from "dns-packet";
import type { Chance } from "../chance.js";
import type { OpenInterface } from "../fuzz-interface.js";
import { mangled, mangledText } from "../mangle.js";
import { sendRawBytes } from "./raw.js";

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
/** The OPT record by which a query announces EDNS support. */
const EDNS_RECORD = Buffer.from("00002904d0000000000000", "hex");
const QUERY_BYTES_MAX = 60_000;
const RESPONSE_BYTES_MAX = 1_232;
const RESPONSE_WAIT_MS = 30;

export const openDiscovery: OpenInterface = async ({
  discovery: { dns, http, agentCheck },
  healthyAddr,
}) => ({
  name: "discovery",
  converse: async (chance) => {
    if (chance.oneIn(5)) {
      await sendRawBytes(connect(agentCheck, HOST), mangledText(`well/${healthyAddr}\n`, chance, REQUESTS));
      return;
    }
    if (chance.oneIn(3)) {
      await sendRawBytes(connect(http, HOST), mangledText(chance.pick(REQUESTS), chance, REQUESTS));
      return;
    }
    const queries = Array.from({ length: 1 + chance.size(50) }, () => anyQuery(chance));
    if (chance.oneIn(2)) return queryOverUdp(dns, queries);
    const framed = queries.flatMap((bytes) => [Buffer.of(bytes.length >> 8, bytes.length & 0xff), bytes]);
    await sendRawBytes(connect(dns, HOST), Buffer.concat(framed));
  },
  close: () => undefined,
});

function anyQuery(chance: Chance): Buffer {
  const known = chance.pick(NAMES);
  const name = chance.oneIn(2) ? known : mangledText(known, chance, NAMES).toString().slice(0, 300);
  const type = chance.pick(["A", "AAAA", "SRV", "SOA", "AXFR"] as const);
  const bytes = Buffer.concat([encode({ type: "query", questions: [{ name, type }] }), EDNS_RECORD]);
  // ARCOUNT: the header either counts the OPT record or does not.
  bytes.writeUInt16BE(chance.below(2), 10);
  return chance.oneIn(2) ? bytes : mangled(bytes, chance).subarray(0, QUERY_BYTES_MAX);
}

async function queryOverUdp(port: number, queries: readonly Buffer[]): Promise<void> {
  let largest = 0;
  const socket = createSocket("udp4", ({ length }) => (largest = Math.max(largest, length)));
  for (const query of queries) socket.send(query, port, HOST, () => undefined);
  await delay(RESPONSE_WAIT_MS);
  socket.close();
  if (largest > RESPONSE_BYTES_MAX) throw new Error(`a datagram of ${largest} bytes came back`);
}
