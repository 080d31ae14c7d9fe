/**
 * The floor for test/bench/raft.ts: only the messages and synced writes of a replicated write and of a leadership transfer,
 * over bare HTTP/2 streams, behind the same client service as test/support/raft-member-program.ts. It has no log, terms,
 * heartbeats or validation, and survives no fault.
 */
import { constants, existsSync, openSync, write, writeSync } from "node:fs";
import { connect, createServer } from "node:http2";
import type { ClientHttp2Stream } from "node:http2";
import { createInterface } from "node:readline";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import type { sendUnaryData, ServerUnaryCall } from "@grpc/grpc-js";
import { KV_PATHS } from "../../support/raft-kv.js";
import type { MemberOptions } from "../../support/raft-member-program.js";

type Put = { readonly id: string; readonly origin: string; readonly value: string };
type Message =
  | { readonly kind: "leader" | "timeoutNow" | "vote" | "voteReply" }
  | { readonly kind: "propose" | "append"; readonly put: Put }
  | { readonly kind: "appendReply" | "committed"; readonly id: string };

const FILE_BYTES = 1024 * 1024;
const RECONNECT_MS = 100;

const { id: self, dir, port, clientPort, founding } = JSON.parse(process.argv[2] ?? "") as MemberOptions;
const peers = (founding ?? []).filter(({ id }) => id !== self);
const streams = new Map<string, ClientHttp2Stream>();
/** This member's callers, and on the leader the puts that need an acknowledgement. */
const callers = new Map<string, { readonly put: Put; readonly respond: () => void }>();
const unacknowledged = new Map<string, () => void>();
let leader = existsSync(dir) ? null : "c1";
let sequence = 0;
let offset = 0;

const file = openSync(dir, constants.O_CREAT | constants.O_WRONLY | constants.O_DSYNC);
const zeros = Buffer.alloc(64 * 1024);
for (let at = 0; at < FILE_BYTES; at += zeros.length) writeSync(file, zeros);

createServer()
  .on("stream", (input, headers) => {
    const lines = createInterface({ input }).on("error", () => undefined);
    input.on("error", () => undefined);
    lines.on("line", (line) => receive(String(headers["from"]), JSON.parse(line) as Message));
  })
  .listen(port, "127.0.0.1");
for (const { id, address } of peers) dial(id, address);

const server = new Server();
serve(KV_PATHS.ask, (_, respond) => {
  respond(JSON.stringify({ status: { role: leader === self ? "leader" : "follower" } }));
});
serve(KV_PATHS.put, (value, respond) => {
  const put = { id: `${process.pid}/${sequence++}`, origin: self, value };
  callers.set(put.id, { put, respond: () => respond("") });
  submit(put);
});
server.bindAsync(`127.0.0.1:${clientPort}`, ServerCredentials.createInsecure(), () => {
  const timer = setInterval(() => {
    if (streams.size < peers.length) return;
    clearInterval(timer);
    process.stdout.write("ready\n");
  }, RECONNECT_MS);
});
process.once("SIGTERM", () => {
  leader = null;
  send(peers[0]?.id ?? "", { kind: "timeoutNow" });
  setTimeout(() => process.exit(0), 200);
});

function receive(from: string, message: Message): void {
  switch (message.kind) {
    case "timeoutNow":
      leader = null;
      return persist(self, () => broadcast({ kind: "vote" }));
    case "vote":
      return persist(from, () => send(from, { kind: "voteReply" }));
    case "voteReply":
      if (leader === self) return;
      broadcast({ kind: "leader" });
      return follow(self);
    case "leader":
      return follow(from);
    case "propose":
      if (leader === self) submit(message.put);
      return;
    case "append":
      return persist(message.put.value, () => send(from, { kind: "appendReply", id: message.put.id }));
    case "appendReply":
      unacknowledged.get(message.id)?.();
      return void unacknowledged.delete(message.id);
    case "committed":
      callers.get(message.id)?.respond();
      return void callers.delete(message.id);
  }
}

function follow(id: string): void {
  leader = id;
  for (const { put } of callers.values()) submit(put);
}

function submit(put: Put): void {
  if (leader === null) return;
  if (leader !== self) return send(leader, { kind: "propose", put });
  let copies = 0;
  const onStored = (): void => {
    if (++copies === 2) send(put.origin, { kind: "committed", id: put.id });
  };
  unacknowledged.set(put.id, onStored);
  broadcast({ kind: "append", put });
  persist(put.value, onStored);
}

function persist(text: string, onDurable: () => void): void {
  offset = (offset + text.length) % FILE_BYTES;
  write(file, text, offset, (error) => {
    if (error !== null) throw error;
    onDurable();
  });
}

function broadcast(message: Message): void {
  for (const { id } of peers) send(id, message);
}

function send(to: string, message: Message): void {
  if (to === self) receive(self, message);
  else streams.get(to)?.write(`${JSON.stringify(message)}\n`);
}

function dial(id: string, address: string): void {
  const session = connect(`http://${address}`, () => {
    const stream = session.request({ ":method": "POST", from: self }).on("error", () => undefined);
    streams.set(id, stream);
    if (leader === self) send(id, { kind: "leader" });
  });
  session.on("error", () => undefined);
  session.on("close", () => {
    streams.delete(id);
    setTimeout(dial, RECONNECT_MS, id, address);
  });
}

function serve(path: string, handle: (request: string, respond: (response: string) => void) => void): void {
  const handler = (call: ServerUnaryCall<string, string>, callback: sendUnaryData<string>): void =>
    handle(call.request, (response) => callback(null, response));
  server.register(path, handler, (text: string) => Buffer.from(text), String, "unary");
}
