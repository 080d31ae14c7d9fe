/** What never rests in a fleet: everything that can come and go does so, under ever new names. */
import { randomBytes } from "node:crypto";
import { setMaxListeners } from "node:events";
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { runAgent } from "../../agent/main.js";
import { systemClock } from "../../common/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import { ClusterduckError } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { ServiceClient } from "../../common/grpc/service.js";
import { silentLogger } from "../../common/logger.js";
import { systemRandom } from "../../common/random.js";
import { MAX_AUDIT, MAX_FORMER_CONFIGS } from "../../coordinator/state/bounds.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { AggregatedDiscoveryService } from "../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import { LoadReportingService } from "../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import type { CoordinatorTier, TierProcess } from "../../test/support/coordinator-tier.js";

type Control = ServiceClient<typeof ControlService>;
/** Ends what has come. */
type Leave = () => unknown;

const HOUR_MS = 3_600_000;
/** What came stays for so many rounds. */
const STAY_ROUNDS = 3;
/** While something else takes the machine, nobody may lead. */
const PATIENCE_MS = 300_000;
const FILLING_LANES = 20;
const CLUSTERS = "type.googleapis.com/envoy.config.cluster.v3.Cluster";

export class FleetLife {
  readonly #tier: CoordinatorTier;
  readonly #yamlOf: (round: number) => string;
  readonly #clients = new Map<string, { readonly call: Control; close(): void }>();
  readonly #here: (readonly Leave[])[] = [];
  /** What did not work though it was tried again for long, by its words. */
  readonly failures = new Map<string, number>();
  round = 0;

  constructor(tier: CoordinatorTier, yamlOf: (round: number) => string) {
    this.#tier = tier;
    this.#yamlOf = yamlOf;
    for (const { id, grpc } of tier.members) this.#clients.set(id, createGrpcClient(ControlService, grpc));
  }

  /** As in a fleet that is not new: in lists that still fill up, nobody could tell what leaks. */
  async fillHistory(): Promise<void> {
    for (let at = 0; at < MAX_FORMER_CONFIGS; at++) await this.#configure(++this.round);
    const lanes = Array.from({ length: FILLING_LANES }, async (_, lane) => {
      const node = { cluster: "containers", addr: `10.8.0.${lane + 1}:80` };
      for (let count = 0; count < MAX_AUDIT / FILLING_LANES; count += 2) {
        await this.ask((control) => control.addNode({ node, isIdempotent: true }));
        await this.#noting(this.ask((control) => control.removeNode({ node })));
      }
    });
    await Promise.all(lanes);
  }

  /** Everything comes once, and what came some rounds ago leaves. */
  async live(): Promise<void> {
    const round = ++this.round;
    const name = `n${round}`;
    const arrivals = [
      this.#configure(round),
      this.#containers(round),
      this.#agent(name, round),
      this.#envoy(name),
      this.#tokens(name),
      ...this.#tier.members.map((member) => this.#followers(member)),
    ];
    const leaving = this.#here.length < STAY_ROUNDS ? [] : (this.#here.shift() ?? []);
    const came = arrivals.map((arrival) => this.#noting(arrival));
    const [leaves] = await Promise.all([Promise.all(came), this.#leave(leaving)]);
    this.#here.push(leaves.flatMap((leave) => leave ?? []));
  }

  /** All that came leaves. */
  async rest(): Promise<void> {
    await Promise.all(this.#here.splice(0).map((leaves) => this.#leave(leaves)));
  }

  async close(): Promise<void> {
    await this.rest();
    for (const client of this.#clients.values()) client.close();
  }

  /** Asks one coordinator after the other until it works: some are about to start, or have no leader. */
  async ask<Answer>(question: (control: Control) => Promise<Answer>): Promise<Answer> {
    const untilMs = performance.now() + PATIENCE_MS;
    for (let at = this.round; ; at++) {
      const clients = [...this.#clients.values()];
      const client = clients[at % clients.length];
      if (client === undefined) throw new Error("There is nobody to ask");
      try {
        return await question(client.call);
      } catch (thrown) {
        if (isGone(thrown) || performance.now() > untilMs) throw thrown;
        await sleep(200);
      }
    }
  }

  async #configure(round: number): Promise<readonly Leave[]> {
    const yaml = this.#yamlOf(round);
    await this.ask((control) => control.applyConfig({ yaml }, { timeoutMs: 10_000 }));
    return [];
  }

  async #containers(round: number): Promise<readonly Leave[]> {
    const nodes = Array.from({ length: 5 }, (_, at) => ({
      cluster: "containers",
      addr: `10.${10 + (round >> 8)}.${round & 255}.${at + 1}:80`,
    }));
    const add = async (node: (typeof nodes)[number]): Promise<void> => {
      await this.ask((control) => control.addNode({ node, isIdempotent: true }));
      await this.ask((control) => control.setNodeIntent({ node, intent: "drain", durationMs: HOUR_MS }));
    };
    await Promise.all(nodes.map(add));
    return nodes.map((node) => () => this.ask((control) => control.removeNode({ node })));
  }

  /** With a node that it declares, and that nobody serves. */
  async #agent(id: string, round: number): Promise<readonly Leave[]> {
    const folder = join(this.#tier.folder, id);
    await mkdir(folder);
    const node = { cluster: "hosts", addr: `127.${1 + (round >> 8)}.${round & 255}.1:9` };
    const coordinators = this.#tier.members.map(({ grpc }) => grpc);
    const text = JSON.stringify({ agent: { id, state_dir: folder, coordinators, nodes: [node] } });
    const { agent: config } = parseConfigText(text, join(folder, "agent.yaml"), {});
    const ending = new AbortController();
    const options = { clock: systemClock, random: systemRandom, logger: silentLogger };
    const running = runAgent({ config, ...options, signal: ending.signal });
    return [
      async () => {
        ending.abort();
        await running;
        await rm(folder, { recursive: true, force: true });
      },
    ];
  }

  /** One that takes what it is given, and tells of its traffic. */
  async #envoy(id: string): Promise<readonly Leave[]> {
    const ending = new AbortController();
    const { signal } = ending;
    setMaxListeners(0, signal);
    const node = { id, cluster: "mesh" };
    const running = this.#tier.members.map(async ({ grpc }) => {
      const discovery = createGrpcClient(AggregatedDiscoveryService, grpc);
      const reports = createGrpcClient(LoadReportingService, grpc);
      const first = { node, typeUrl: CLUSTERS };
      const answers = discovery.call.streamAggregatedResources(thenWait(first, signal), { signal });
      const counts = reports.call.streamLoadStats(thenWait({ node }, signal), { signal });
      // Only the leader counts, and one that restarts ends all streams.
      await Promise.allSettled([drain(answers), drain(counts)]);
      discovery.close();
      reports.close();
    });
    return [() => ending.abort(), () => Promise.all(running)];
  }

  async #tokens(name: string): Promise<readonly Leave[]> {
    const { token } = await this.ask((control) => {
      // Time may leap between a request and its repeat, and then nobody remembers the first: it gets another token.
      const hash = randomBytes(32).toString("hex");
      return control.createAccessToken({ name, grant: { role: "viewer" }, validMs: HOUR_MS, hash });
    });
    await this.ask((control) => control.createJoinToken({ id: name, validMs: HOUR_MS }));
    return [() => this.ask((control) => control.revokeAccess({ id: token?.id ?? "" }))];
  }

  /** Over both interfaces. */
  async #followers({ id, http }: TierProcess): Promise<readonly Leave[]> {
    const ending = new AbortController();
    const { signal } = ending;
    const page = fetch(`http://${http}/api/v1/events`, { signal }).then(async ({ body }) => {
      for await (const _ of body ?? []);
    });
    const events = this.#clients.get(id)?.call.watchEvents({ follow: true }, { signal });
    const running = Promise.allSettled([page, events === undefined ? null : drain(events)]);
    return [() => ending.abort(), () => running];
  }

  async #leave(leaves: readonly Leave[]): Promise<void> {
    await Promise.all(leaves.map(async (leave) => this.#noting((async () => leave())())));
  }

  async #noting<Result>(work: Promise<Result>): Promise<Result | null> {
    try {
      return await work;
    } catch (thrown) {
      if (isGone(thrown)) return null;
      const words = String(thrown);
      this.failures.set(words, (this.failures.get(words) ?? 0) + 1);
      return null;
    }
  }
}

/** It was removed, and the answer to that was lost. */
function isGone(thrown: unknown): boolean {
  return thrown instanceof ClusterduckError && thrown.code === "NOT_FOUND";
}

async function drain(messages: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of messages);
}

/** A stream with one message that stays open. */
async function* thenWait<Message>(first: Message, signal: AbortSignal): AsyncGenerator<Message> {
  yield first;
  await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
}
