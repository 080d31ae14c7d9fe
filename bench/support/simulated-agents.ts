/**
 * Agents without what costs their hosts and the workers most: TLS and HTTP/2. Each makes a TCP connection that says who it is, which
 * the coordinator hands to a worker; from there on it lives inside that worker. The coordinator's own process gets every byte
 * that a real one would cause, and so shows what it bears where workers and agents have processors of their own.
 */
import { connect } from "node:net";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { create, toBinary } from "@bufbuild/protobuf";

import { RECONNECT } from "../../agent/stream.js";
import { BatchEncoder } from "../../agent/batch-encoder.js";
import type { Request } from "../../agent/stream-session.js";
import { jitteredBackoffMs } from "../../common/async/backoff.js";
import { callerWithout } from "../../common/grpc/caller.js";
import type { RawCall } from "../../common/grpc/serve-call.js";
import { createRelayServer as createRealServer } from "../../common/grpc/server.js";
import { parseAddress } from "../../common/model/address.js";
import { STREAM_PROTOCOL } from "../../common/tls/client-hello.js";
import { ConnectRequestSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { helloOf, reportsOf } from "./player.js";
import type { Player, PlayersOrder, PlayersTold } from "./player.js";

type Simulated = Omit<Player, "tls"> & Pick<PlayersOrder, "everyMs" | "heartbeatMs">;

/** No TLS record begins like this, and it is taken for an agent's stream. */
const MARK = String.fromCharCode(STREAM_PROTOCOL.length) + STREAM_PROTOCOL;
const YEAR_MS = 365 * 86_400_000;
const HEARTBEAT = encode({
  message: { case: "heartbeat", value: { sequence: 1n, checks: 1, cpuPressure: 1 } },
});

/** Connects them, and again as real ones do, until `signal` aborts. Returns what tells how many are welcomed. */
export function simulate(
  { coordinators, agents, ...pace }: PlayersOrder,
  signal: AbortSignal,
): () => PlayersTold {
  const welcomed = coordinators.map((address) => {
    const ids = new Set<string>();
    const call = (agent: Simulated, failures: number): void => {
      if (signal.aborted) return;
      const socket = connect({ ...parseAddress(address), localAddress: agent.host });
      socket.on("error", () => undefined).on("data", () => ids.add(agent.id));
      socket.write(MARK + JSON.stringify(agent));
      socket.once("close", () => {
        const inRow = ids.delete(agent.id) ? 1 : failures + 1;
        setTimeout(() => call(agent, inRow), jitteredBackoffMs(RECONNECT, inRow, Math.random)).unref();
      });
    };
    for (const { id, host, nodes } of agents) call({ id, host, nodes, ...pace }, 0);
    return ids;
  });
  return () => welcomed.map(({ size }) => size);
}

/** Built into the workers in place of theirs, which still serves real agents. @public */
export const createRelayServer: typeof createRealServer = (options) => {
  const real = createRealServer(options);
  return {
    ...real,
    take: (socket) => {
      const first = socket.read() as Buffer;
      const [, json] = first[0] === MARK.charCodeAt(0) ? String(first).split(MARK) : [];
      if (json !== undefined) return options.onCall?.(callOf(JSON.parse(json) as Simulated, socket));
      socket.unshift(first);
      real.take(socket);
    },
  };
};

function callOf(agent: Simulated, socket: Socket): RawCall {
  const gone = new AbortController();
  socket.on("error", () => undefined).once("close", () => gone.abort());
  let isWelcomed = false;
  const stream = new Duplex({
    objectMode: true,
    read: () => undefined,
    write: (_message, _encoding, done) => {
      if (!isWelcomed) speak(agent, stream, socket);
      isWelcomed = true;
      done();
    },
  });
  stream.push(encode({ message: { case: "hello", value: { ...helloOf(agent), firstSequence: 1n } } }));
  const identity = { role: "agent", name: agent.id, cluster: "test" } as const;
  const who = callerWithout("tls", identity, { from: `${agent.host}:1`, user: "" });
  const certificate = { fingerprint: "", notBeforeMs: Date.now(), notAfterMs: Date.now() + YEAR_MS };
  return {
    stream: stream as unknown as RawCall["stream"],
    context: {
      signal: gone.signal,
      caller: agent.id,
      identity,
      who,
      certificate,
      certifiedHosts: [agent.id],
    },
    fail: () => void socket.destroy(),
  };
}

function speak({ nodes, everyMs, heartbeatMs }: Simulated, stream: Duplex, socket: Socket): void {
  const encoder = new BatchEncoder();
  let sequence = 0;
  const beat = (): void => void stream.push(HEARTBEAT);
  const report = (): void => {
    if (nodes.length === 0) return;
    const nowMs = performance.now();
    const batch = { sequence: ++sequence, reports: reportsOf(nodes, nowMs, 1 + sequence) };
    stream.push(encode({ message: { case: "observations", value: encoder.encode(batch, 0, nowMs) } }));
  };
  const timers = [setInterval(beat, heartbeatMs), setInterval(report, everyMs)];
  socket.once("close", () => timers.forEach(clearInterval)).write("welcomed");
  beat();
  report();
}

function encode(request: Request): Uint8Array {
  return toBinary(ConnectRequestSchema, create(ConnectRequestSchema, request));
}
