/**
 * Agents as far as their coordinators can tell: each with a certificate and the real stream to every coordinator. At an interval
 * each says that its nodes are well. Told over IPC which they are; tells how many are
 * connected to each coordinator.
 */
import { connect as connectTls, createSecureContext } from "node:tls";

import { CoordinatorStream, STREAM_LIMITS } from "../../agent/stream.js";
import type { Connect, StreamHandlers } from "../../agent/stream.js";
import { systemClock } from "../../common/clock.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { silentLogger } from "../../common/logger.js";
import type { Address } from "../../common/model/address.js";
import type { NodeRef } from "../../common/model/node.js";
import type { Services } from "../../common/model/services.js";
import { systemRandom } from "../../common/random.js";
import { STREAM_PROTOCOL } from "../../common/tls/client-hello.js";
import { KEY_EXCHANGES } from "../../common/tls/material.js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { helloOf, reportsOf } from "./player.js";
import type { Player, PlayersOrder, PlayersTold } from "./player.js";

const TELL_EVERY_MS = 200;
/** Of an interval: each agent speaks in one of them. */
const SLOTS = 100;
/** One process cannot shake thousands of hands at once, as thousands of hosts would: those that are connected would fall silent. */
const HANDSHAKES_MAX = 128;
let handshakes = 0;
const waiting: (() => void)[] = [];

/** All are told where services are, and all but one leave it unread: thousands of copies do not fit into one process. */
const SERVICE = {
  ...AgentService,
  methods: AgentService.methods.map(({ output, ...method }) => ({
    ...method,
    output: { ...output, fields: output.fields.filter(({ name }) => name !== "services") },
  })),
};

/** As that one knows them. */
let services: Services | null = null;

// Each stream that ends makes errors, whose stacks would cost more than all else.
Error.stackTraceLimit = 0;
process.once("disconnect", () => process.exit());
process.once("message", ({ coordinators, agents, everyMs }: PlayersOrder) => {
  const players = agents.map((agent, at) => {
    const options = { clock: systemClock, random: systemRandom, logger: silentLogger };
    const own = { connect: connectAs(agent, at === 0 ? AgentService : SERVICE), handlers: handlersOf(agent) };
    const streams = coordinators.map((address) => new CoordinatorStream({ ...options, ...own, address }));
    return { nodes: agent.nodes, streams };
  });
  for (const { streams } of players)
    for (const stream of streams) void stream.run(new AbortController().signal);
  const beganMs = performance.now();
  let slot = 0;
  setInterval(() => {
    for (const due = ((performance.now() - beganMs) * SLOTS) / everyMs; slot < due; slot++)
      for (let at = slot % SLOTS; at < players.length; at += SLOTS) {
        const { nodes = [], streams = [] } = players[at] ?? {};
        for (const stream of streams)
          if (stream.isConnected) speak(stream, nodes, 1 + Math.floor(slot / SLOTS));
      }
  }, everyMs / SLOTS);
  setInterval(() => {
    const told: PlayersTold = coordinators.map(
      (_, at) => players.filter(({ streams }) => streams[at]?.isConnected === true).length,
    );
    process.send?.(told);
  }, TELL_EVERY_MS);
});

function speak(stream: CoordinatorStream, nodes: readonly NodeRef[], consecutive: number): void {
  if (nodes.length > 0) stream.report(reportsOf(nodes, systemClock.monotonicMs(), consecutive), true);
}

function connectAs({ tls, host }: Player, service: typeof AgentService): Connect {
  const secureContext = createSecureContext({ ...tls, ca: [], ecdhCurve: KEY_EXCHANGES });
  const options = {
    secureContext,
    localAddress: host,
    ALPNProtocols: ["h2", STREAM_PROTOCOL],
    rejectUnauthorized: false,
  };
  return async function* (address, requests, signal) {
    const leave = await takePlace();
    const open = (to: Address) => connectTls({ ...to, ...options }).once("secureConnect", leave);
    const client = createGrpcClient(service, address, { ...STREAM_LIMITS, open, headers: () => ({}) });
    try {
      yield* client.call.connect(requests, { signal });
    } finally {
      leave();
      client.close();
    }
  };
}

/** Resolves when one more may shake hands, with what ends that. */
async function takePlace(): Promise<() => void> {
  if (++handshakes > HANDSHAKES_MAX) await new Promise<void>((resolve) => void waiting.push(resolve));
  let hasLeft = false;
  return () => {
    if (hasLeft) return;
    hasLeft = true;
    handshakes--;
    waiting.shift()?.();
  };
}

function handlersOf({ id, nodes }: Player): StreamHandlers {
  const selfDoubt = { level: 0, cause: "", loopDelayP99Ms: 0, cpuPressure: 0 };
  return {
    hello: () => helloOf({ id, nodes }),
    heartbeat: () => ({
      selfDoubt,
      checks: nodes.length,
      latenessP99Ms: 0,
      fileTrouble: null,
      proxies: new Map(),
      poolWords: null,
    }),
    ...{ latest: () => [], services: () => services, leaseRequest: () => null },
    ...{ onWelcome: ignore, onMembers: ignore, onPrimaries: ignore, onPoolOrders: ignore },
    onServices: (told) => void (services = told.services),
    ...{ onAssignment: ignore, onProbe: ignore, onBundle: ignore },
    ...{ onLease: ignore, onRun: ignore },
  };
}

function ignore(): void {}
