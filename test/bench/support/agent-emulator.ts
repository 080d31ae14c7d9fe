/**
 * A child process that emulates many agents, each with a certificate and a real stream to every coordinator. Each agent
 * periodically reports its nodes as healthy. Receives the agent list and sends connection counts over IPC.
 */
import { connect as connectTls, createSecureContext } from "node:tls";

import { CoordinatorStream, STREAM_LIMITS } from "../../../agent/stream/stream.js";
import type { ConnectStream, StreamHandlers } from "../../../agent/stream/stream.js";
import { systemClock } from "../../../common/async/clock.js";
import { createGrpcClient } from "../../../common/grpc/client.js";
import { silentLogger } from "../../../common/logging/logger.js";
import type { Address } from "../../../common/model/address.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Services } from "../../../common/model/discovery/services.js";
import { systemRandom } from "../../../common/async/random.js";
import { STREAM_PROTOCOL } from "../../../common/tls/client-hello.js";
import { KEY_EXCHANGES } from "../../../common/tls/material.js";
import { AgentService } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { HANDSHAKES_MAX, fleetHelloOf, passedReportsOf } from "./fleet-agent.js";
import type { FleetAgent, FleetAgentsOptions, ConnectionCounts } from "./fleet-agent.js";
import type { AgentStreamHooks } from "../../../agent/stream/stream-session.js";
import { NO_SERVICES } from "../../../common/model/discovery/services.js";
import { decodeServices, servicesDigest } from "../../../modules/discovery/wire/services.js";

const SEND_COUNTS_EVERY_MS = 200;
/** The report interval is divided into this many slots, and each agent reports in one of them. */
const SLOTS = 100;
let handshakes = 0;
const waiting: (() => void)[] = [];

/**
 * The agent service without the `services` field. Only the first agent decodes service lists, because thousands of
 * copies would not fit into one process.
 */
const SERVICE_WITHOUT_DISCOVERY = {
  ...AgentService,
  methods: AgentService.methods.map(({ output, ...method }) => ({
    ...method,
    output: { ...output, fields: output.fields.filter(({ name }) => name !== "services") },
  })),
};

/** The service list as the first agent received it. */
let services: Services | null = null;

// Each closed stream creates errors, and capturing their stacks would dominate the CPU time.
Error.stackTraceLimit = 0;
process.once("disconnect", () => process.exit());
process.once("message", ({ coordinators, agents, everyMs }: FleetAgentsOptions) => {
  const emulated = agents.map((agent, at) => {
    const options = { clock: systemClock, random: systemRandom, logger: silentLogger };
    const own = {
      connect: connectAs(agent, at === 0 ? AgentService : SERVICE_WITHOUT_DISCOVERY),
      handlers: handlersOf(agent),
    };
    const streams = coordinators.map((address) => new CoordinatorStream({ ...options, ...own, address }));
    return { nodes: agent.nodes, streams };
  });
  for (const { streams } of emulated)
    for (const stream of streams) void stream.run(new AbortController().signal);
  const beganMs = performance.now();
  let slot = 0;
  setInterval(() => {
    for (const due = ((performance.now() - beganMs) * SLOTS) / everyMs; slot < due; slot++)
      for (let at = slot % SLOTS; at < emulated.length; at += SLOTS) {
        const { nodes = [], streams = [] } = emulated[at] ?? {};
        for (const stream of streams)
          if (stream.isConnected) sendReports(stream, nodes, 1 + Math.floor(slot / SLOTS));
      }
  }, everyMs / SLOTS);
  setInterval(() => {
    const counts: ConnectionCounts = coordinators.map(
      (_, at) => emulated.filter(({ streams }) => streams[at]?.isConnected === true).length,
    );
    process.send?.(counts);
  }, SEND_COUNTS_EVERY_MS);
});

function sendReports(stream: CoordinatorStream, nodes: readonly NodeRef[], consecutive: number): void {
  if (nodes.length > 0) stream.report(passedReportsOf(nodes, systemClock.monotonicMs(), consecutive), true);
}

function connectAs({ tls, host }: FleetAgent, service: typeof AgentService): ConnectStream {
  const secureContext = createSecureContext({ ...tls, ca: [], ecdhCurve: KEY_EXCHANGES });
  const options = {
    secureContext,
    localAddress: host,
    ALPNProtocols: ["h2", STREAM_PROTOCOL],
    rejectUnauthorized: false,
  };
  return async function* (address, requests, signal) {
    const release = await acquireHandshakeSlot();
    const open = (to: Address) => connectTls({ ...to, ...options }).once("secureConnect", release);
    const client = createGrpcClient(service, address, { ...STREAM_LIMITS, open, headers: () => ({}) });
    try {
      yield* client.call.connect(requests, { signal });
    } finally {
      release();
      client.close();
    }
  };
}

/** Waits for a free handshake slot. Returns an idempotent function that releases it. */
async function acquireHandshakeSlot(): Promise<() => void> {
  if (++handshakes > HANDSHAKES_MAX) await new Promise<void>((resolve) => void waiting.push(resolve));
  let isReleased = false;
  return () => {
    if (isReleased) return;
    isReleased = true;
    handshakes--;
    waiting.shift()?.();
  };
}

function handlersOf({ id, nodes }: FleetAgent): StreamHandlers {
  const selfDoubt = { level: 0, cause: "", loopDelayP99Ms: 0, cpuPressure: 0 };
  return {
    hello: () => fleetHelloOf({ id, nodes }),
    heartbeat: () => ({
      selfDoubt,
      checks: nodes.length,
      latenessP99Ms: 0,
      fileTrouble: null,
      proxies: new Map(),
    }),
    latest: () => [],
    onSession: (session) => session.attach(followServices()),
    onWelcome: ignore,
    onMembers: ignore,
    onAssignment: ignore,
    onProbe: ignore,
    onBundle: ignore,
    onRun: ignore,
  };
}

function followServices(): AgentStreamHooks {
  let base = services ?? NO_SERVICES;
  return {
    hello: { servicesDigest: services === null ? "" : servicesDigest(services) },
    receive: (message) => {
      if (message.case === "services") services = base = decodeServices(base, message.value).services;
    },
  };
}

function ignore(): void {}
