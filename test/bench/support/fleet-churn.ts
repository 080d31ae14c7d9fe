/** Churn for the soak test: adds and removes every kind of short-lived object under new names. */
import { randomBytes } from "node:crypto";
import { setMaxListeners } from "node:events";
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { runAgent } from "../../../agent/main.js";
import { systemClock } from "../../../common/async/clock.js";
import { parseConfigText } from "../../../common/config/load.js";
import { ClusterduckError } from "../../../common/errors.js";
import { createGrpcClient } from "../../../common/grpc/client.js";
import type { ServiceClient } from "../../../common/grpc/service.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { systemRandom } from "../../../common/async/random.js";
import { MAX_AUDIT } from "../../../coordinator/state/bounds.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { AggregatedDiscoveryService } from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import { LoadReportingService } from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import type { CoordinatorTier, TierProcess } from "../../support/coordinator-tier.js";
import { AGENT_MODULES } from "../../../bin/src/agent-modules.js";
import type { FleetTier } from "./fleet-tier.js";

type Control = ServiceClient<typeof ControlService>;
type Cleanup = () => unknown;

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
/** Objects are removed this many rounds after they were added. */
const LIFETIME_ROUNDS = 3;
/** Generous, because the coordinators may have no leader while the machine is overloaded. */
const RETRY_FOR_MS = 60_000;
const FILLING_LANES = 20;
const CLUSTERS = "type.googleapis.com/envoy.config.cluster.v3.Cluster";

export class FleetChurn {
  readonly #tier: CoordinatorTier;
  readonly #fleet: FleetTier;
  readonly #hasFastClock: boolean;
  readonly #clients = new Map<string, { readonly call: Control; close(): void }>();
  readonly #cleanupsByRound: (readonly Cleanup[])[] = [];
  /** Operations that failed despite retries, counted by error message. */
  readonly failures = new Map<string, number>();
  round = 0;
  #lastChange: Promise<unknown> = Promise.resolve();

  /** Without a fast clock, disconnected agents and Envoys would not expire during the run. */
  constructor(fleet: FleetTier, { hasFastClock }: { readonly hasFastClock: boolean }) {
    this.#tier = fleet.coordinators;
    this.#fleet = fleet;
    this.#hasFastClock = hasFastClock;
    for (const { id, grpc } of this.#tier.members)
      this.#clients.set(id, createGrpcClient(ControlService, grpc));
  }

  /** Fills this share of the longest histories first, because their normal growth would look like a leak. */
  async fillHistory(share: number): Promise<void> {
    const lanes = Array.from({ length: FILLING_LANES }, async (_, lane) => {
      const node = { cluster: "unbalanced", addr: this.#unusedAddress(0, 100 + lane) };
      for (let count = 0; count < (share * MAX_AUDIT) / FILLING_LANES; count += 2) {
        await this.callWithRetry((control) => control.addNode({ node, isIdempotent: true }));
        await this.countFailure(this.callWithRetry((control) => control.removeNode({ node })));
      }
    });
    await Promise.all(lanes);
  }

  /** Adds objects of every kind, and removes those of an earlier round. */
  async runRound(): Promise<void> {
    const round = ++this.round;
    const name = `n${round}`;
    const additions = [
      this.#configure(round),
      this.#containers(round),
      this.#agent(name, round),
      this.#envoy(this.#hasFastClock ? name : `n${round % (2 * LIFETIME_ROUNDS)}`),
      this.#tokens(name),
      ...this.#tier.members.map((member) => this.#subscribers(member)),
    ];
    const expired =
      this.#cleanupsByRound.length < LIFETIME_ROUNDS ? [] : (this.#cleanupsByRound.shift() ?? []);
    const added = additions.map((addition) => this.countFailure(addition));
    const [cleanups] = await Promise.all([Promise.all(added), this.#cleanUp(expired)]);
    this.#cleanupsByRound.push(cleanups.flatMap((cleanup) => cleanup ?? []));
  }

  reload(): Promise<void> {
    return this.inTurn(this.#fleet.reload);
  }

  changeLeader(): Promise<void> {
    return this.inTurn(async () => {
      await this.callWithRetry((control) => control.transferLeadership({}));
    });
  }

  /** Only the last coordinator restarts, so that leaks can accumulate in the others. */
  restartLast(): Promise<void> {
    return this.inTurn(async () => {
      const member = this.#tier.members.at(-1);
      member?.program().signal("SIGTERM");
      await member?.program().ended;
      await member?.start();
    });
  }

  async removeAll(): Promise<void> {
    await Promise.all(this.#cleanupsByRound.splice(0).map((cleanups) => this.#cleanUp(cleanups)));
  }

  async close(): Promise<void> {
    await this.removeAll();
    for (const client of this.#clients.values()) client.close();
  }

  /** Retries on one coordinator after another, because some may be restarting or have no leader. */
  async callWithRetry<Response>(call: (control: Control) => Promise<Response>): Promise<Response> {
    const untilMs = performance.now() + RETRY_FOR_MS;
    for (let at = this.round; ; at++) {
      const clients = [...this.#clients.values()];
      const client = clients[at % clients.length];
      if (client === undefined) throw new Error("There is no coordinator to call");
      try {
        return await call(client.call);
      } catch (thrown) {
        if (isGone(thrown) || performance.now() > untilMs) throw thrown;
        await sleep(200);
      }
    }
  }

  async #configure(round: number): Promise<readonly Cleanup[]> {
    await this.inTurn(async () => {
      const yaml = this.#fleet.yamlOf(round);
      await this.callWithRetry((control) => control.applyConfig({ yaml }, { timeoutMs: 10_000 }));
    });
    return [];
  }

  /** Serializes changes that would make each other fail, such as a switchover and a leader change. */
  inTurn(change: () => Promise<void>): Promise<void> {
    const done = this.#lastChange.then(change);
    this.#lastChange = done.catch(() => undefined);
    return done;
  }

  async #containers(round: number): Promise<readonly Cleanup[]> {
    const nodes = Array.from({ length: 5 }, (_, at) => ({
      cluster: "containers",
      addr: this.#unusedAddress(round, 10 + at),
    }));
    const add = async (node: (typeof nodes)[number]): Promise<void> => {
      await this.callWithRetry((control) => control.addNode({ node, isIdempotent: true }));
      await this.callWithRetry((control) =>
        control.setNodeIntent({ node, intent: "drain", durationMs: HOUR_MS }),
      );
    };
    await Promise.all(nodes.map(add));
    return nodes.map((node) => () => this.callWithRetry((control) => control.removeNode({ node })));
  }

  /** On loopback, because agents and HAProxy may connect to it. */
  #unusedAddress(round: number, host: number): string {
    return `127.${1 + (round >> 8)}.${round & 255}.${host}:${this.#fleet.ports.unused}`;
  }

  /** Starts an agent that declares one unreachable node. */
  async #agent(id: string, round: number): Promise<readonly Cleanup[]> {
    const folder = join(this.#tier.folder, id);
    await mkdir(folder);
    const node = { cluster: "hosts", addr: this.#unusedAddress(round, 1) };
    const coordinators = this.#tier.members.map(({ grpc }) => grpc);
    const agent = { id, state_dir: folder, coordinators, nodes: [node], dns: false, http: false };
    const text = JSON.stringify({ agent });
    const { agent: config } = parseConfigText(text, join(folder, "agent.yaml"), {});
    const controller = new AbortController();
    const options = { clock: systemClock, random: systemRandom, logger: silentLogger };
    const running = runAgent({ modules: AGENT_MODULES, config, ...options, signal: controller.signal });
    return [
      async () => {
        controller.abort();
        await running;
        await rm(folder, { recursive: true, force: true });
        if (!this.#hasFastClock) await this.callWithRetry((control) => control.removeAgent({ id }));
      },
    ];
  }

  /** Emulates an Envoy that holds a discovery stream and a load reporting stream open to every coordinator. */
  async #envoy(id: string): Promise<readonly Cleanup[]> {
    const controller = new AbortController();
    const { signal } = controller;
    setMaxListeners(0, signal);
    const node = { id, cluster: "mesh" };
    const running = this.#tier.members.map(async ({ grpc }) => {
      const discovery = createGrpcClient(AggregatedDiscoveryService, grpc);
      const reports = createGrpcClient(LoadReportingService, grpc);
      const first = { node, typeUrl: CLUSTERS };
      const responses = discovery.call.streamAggregatedResources(sendAndStayOpen(first, signal), { signal });
      const counts = reports.call.streamLoadStats(sendAndStayOpen({ node }, signal), { signal });
      // Errors are expected: only the leader collects load reports, and a restart closes all streams.
      await Promise.allSettled([drain(responses), drain(counts)]);
      discovery.close();
      reports.close();
    });
    return [() => controller.abort(), () => Promise.all(running)];
  }

  async #tokens(name: string): Promise<readonly Cleanup[]> {
    const { token } = await this.callWithRetry((control) => {
      // A clock jump can expire the record of a request before its retry, so each attempt uses a new token.
      const hash = randomBytes(32).toString("hex");
      return control.createAccessToken({ name, grant: { role: "viewer" }, validMs: HOUR_MS, hash });
    });
    await this.callWithRetry((control) => control.createJoinToken({ id: name, validMs: MINUTE_MS }));
    return [() => this.callWithRetry((control) => control.revokeAccess({ id: token?.id ?? "" }))];
  }

  /** Subscribes to a coordinator's events over both HTTP and gRPC. */
  async #subscribers({ id, http }: TierProcess): Promise<readonly Cleanup[]> {
    const controller = new AbortController();
    const { signal } = controller;
    const page = fetch(`http://${http}/api/v1/events`, { signal }).then(async ({ body }) => {
      for await (const _ of body ?? []);
    });
    const events = this.#clients.get(id)?.call.watchEvents({ follow: true }, { signal });
    const running = Promise.allSettled([page, events === undefined ? null : drain(events)]);
    return [() => controller.abort(), () => running];
  }

  async #cleanUp(cleanups: readonly Cleanup[]): Promise<void> {
    await Promise.all(cleanups.map(async (cleanup) => this.countFailure((async () => cleanup())())));
  }

  /** Null if `work` fails. */
  async countFailure<Result>(work: Promise<Result>): Promise<Result | null> {
    try {
      return await work;
    } catch (thrown) {
      if (isGone(thrown)) return null;
      const message = String(thrown);
      this.failures.set(message, (this.failures.get(message) ?? 0) + 1);
      return null;
    }
  }
}

/** The object is already removed: an earlier attempt succeeded, but its response was lost. */
function isGone(thrown: unknown): boolean {
  return thrown instanceof ClusterduckError && thrown.code === "NOT_FOUND";
}

async function drain(messages: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of messages);
}

/** A stream that sends one message and stays open until `signal` aborts. */
async function* sendAndStayOpen<Message>(first: Message, signal: AbortSignal): AsyncGenerator<Message> {
  yield first;
  await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
}
