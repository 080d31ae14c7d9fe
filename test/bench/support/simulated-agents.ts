/**
 * Simulates agents without TLS and HTTP/2, which cost the agents and the stream workers the most CPU. Each agent opens
 * a TCP connection and identifies itself. The coordinator hands it to a worker, which then generates the agent's
 * messages. The main process gets the same traffic as from real agents, which shows its capacity when workers have
 * their own CPUs.
 */
import { connect } from "node:net";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { create, toBinary } from "@bufbuild/protobuf";

import { RECONNECT_BACKOFF } from "../../../agent/stream/stream.js";
import { BatchEncoder } from "../../../agent/stream/batch-encoder.js";
import type { AgentRequest } from "../../../agent/stream/stream-session.js";
import { jitteredBackoffMs } from "../../../common/async/backoff.js";
import { callerWithoutToken } from "../../../common/grpc/caller.js";
import type { RawCall } from "../../../common/grpc/serve-call.js";
import { createRelayServer as createRealServer } from "../../../common/grpc/server.js";
import { parseAddress } from "../../../common/model/address.js";
import { STREAM_PROTOCOL } from "../../../common/tls/client-hello.js";
import { ConnectRequestSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { fleetHelloOf, passedReportsOf } from "./fleet-agent.js";
import type { FleetAgent, FleetAgentsOptions, ConnectionCounts } from "./fleet-agent.js";

type SimulatedAgent = Omit<FleetAgent, "tls"> & Pick<FleetAgentsOptions, "everyMs" | "heartbeatMs">;

/** No TLS record starts like this, and the coordinator treats the connection as an agent's stream. */
const MARK = String.fromCharCode(STREAM_PROTOCOL.length) + STREAM_PROTOCOL;
const YEAR_MS = 365 * 86_400_000;
const HEARTBEAT = encode({
  message: { case: "heartbeat", value: { sequence: 1n, checks: 1, cpuPressure: 1 } },
});

/** Connects the agents, and reconnects them like real ones, until `signal` aborts. Returns a getter for the counts. */
export function simulateAgents(
  { coordinators, agents, ...intervals }: FleetAgentsOptions,
  signal: AbortSignal,
): () => ConnectionCounts {
  const welcomed = coordinators.map((address) => {
    const ids = new Set<string>();
    const connectAgent = (agent: SimulatedAgent, failures: number): void => {
      if (signal.aborted) return;
      const socket = connect({ ...parseAddress(address), localAddress: agent.host });
      socket.on("error", () => undefined).on("data", () => ids.add(agent.id));
      socket.write(MARK + JSON.stringify(agent));
      socket.once("close", () => {
        const consecutiveFailures = ids.delete(agent.id) ? 1 : failures + 1;
        setTimeout(
          () => connectAgent(agent, consecutiveFailures),
          jitteredBackoffMs(RECONNECT_BACKOFF, consecutiveFailures, Math.random),
        ).unref();
      });
    };
    for (const { id, host, nodes } of agents) connectAgent({ id, host, nodes, ...intervals }, 0);
    return ids;
  });
  return () => welcomed.map(({ size }) => size);
}

/** Replaces the workers' relay server in the build. Real agents are passed on to the real server. @public */
export const createRelayServer: typeof createRealServer = (options) => {
  const real = createRealServer(options);
  return {
    ...real,
    take: (socket) => {
      const first = socket.read() as Buffer;
      const [, json] = first[0] === MARK.charCodeAt(0) ? String(first).split(MARK) : [];
      if (json !== undefined) return options.onCall?.(callOf(JSON.parse(json) as SimulatedAgent, socket));
      socket.unshift(first);
      real.take(socket);
    },
  };
};

function callOf(agent: SimulatedAgent, socket: Socket): RawCall {
  const closed = new AbortController();
  socket.on("error", () => undefined).once("close", () => closed.abort());
  let isWelcomed = false;
  const stream = new Duplex({
    objectMode: true,
    read: () => undefined,
    write: (_message, _encoding, done) => {
      if (!isWelcomed) startSending(agent, stream, socket);
      isWelcomed = true;
      done();
    },
  });
  stream.push(encode({ message: { case: "hello", value: { ...fleetHelloOf(agent), firstSequence: 1n } } }));
  const identity = { role: "agent", name: agent.id, cluster: "test" } as const;
  const who = callerWithoutToken("tls", identity, { from: `${agent.host}:1`, user: "" });
  const certificate = { fingerprint: "", notBeforeMs: Date.now(), notAfterMs: Date.now() + YEAR_MS };
  return {
    stream: stream as unknown as RawCall["stream"],
    context: {
      signal: closed.signal,
      caller: agent.id,
      identity,
      who,
      certificate,
      certifiedHosts: [agent.id],
    },
    fail: () => void socket.destroy(),
  };
}

function startSending({ nodes, everyMs, heartbeatMs }: SimulatedAgent, stream: Duplex, socket: Socket): void {
  const encoder = new BatchEncoder();
  let sequence = 0;
  const beat = (): void => void stream.push(HEARTBEAT);
  const report = (): void => {
    if (nodes.length === 0) return;
    const nowMs = performance.now();
    const batch = { sequence: ++sequence, reports: passedReportsOf(nodes, nowMs, 1 + sequence) };
    stream.push(encode({ message: { case: "observations", value: encoder.encode(batch, 0, nowMs) } }));
  };
  const timers = [setInterval(beat, heartbeatMs), setInterval(report, everyMs)];
  socket.once("close", () => timers.forEach(clearInterval)).write("welcomed");
  beat();
  report();
}

function encode(request: AgentRequest): Uint8Array {
  return toBinary(ConnectRequestSchema, create(ConnectRequestSchema, request));
}
