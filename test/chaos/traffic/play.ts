/** Plays a traffic schedule on new hosts, and removes them afterwards. */
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";

import { atEnd, withCleanup } from "../../support/at-end.js";
import { createNetwork } from "../../support/netns.js";
import type { CleanupContext } from "../../support/redis-hosts.js";
import { createTlsTier } from "../../support/tls.js";
import { until } from "../../support/until.js";
import { PlayError } from "../play.js";
import type { LogLine } from "../real/managers.js";
import type { Host } from "../schedule.js";
import { TrafficClients } from "./clients.js";
import { describeAction } from "./describe.js";
import type { ClientRequest, Ending, TrafficRun } from "./history.js";
import { TrafficHosts } from "./hosts.js";
import { TrafficInjector } from "./injector.js";
import { TrafficInstallation } from "./installation.js";
import { SLOW_MS, judgeEnding } from "./judge.js";
import { queryDns, queryEvents, queryStatus, triggerRuns } from "./observe.js";
import { Operator } from "./operator.js";
import { HOSTS, PROXIES, PROXY_HOST, lengthMs, spansOf } from "./schedule.js";
import type { Span, TrafficSchedule } from "./schedule.js";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const STEP_MS = 50;
/** DNS, the trigger and `status` have this long after the schedule to become true. */
const ENDING_MAX_MS = 60_000;

/** Installations start in turn, because a start takes much CPU time from the schedules that are playing. */
let starting: Promise<unknown> = Promise.resolve();

/** @param checkout Null for this one. @throws PlayError */
export function playTraffic(schedule: TrafficSchedule, checkout: string | null): Promise<TrafficRun> {
  return withCleanup(async (context) => {
    const network = await createNetwork(HOSTS);
    atEnd(context, () => network.close());
    const authority = await createTlsTier();
    atEnd(context, () => authority.remove());
    const hosts = new TrafficHosts(context, network);
    const player = new Player(schedule, hosts, new TrafficInstallation(hosts, authority, checkout ?? ROOT));
    const started = starting.then(() => player.start(context, checkout !== null));
    starting = started.catch(() => undefined);
    try {
      return await player.play(await started);
    } catch (thrown) {
      throw new PlayError(thrown, player.format([...hosts.events, ...hosts.log]));
    }
  });
}

class Player {
  readonly #schedule: TrafficSchedule;
  readonly #spans: readonly Span[];
  readonly #hosts: TrafficHosts;
  readonly #installation: TrafficInstallation;
  readonly #injector: TrafficInjector;
  readonly #operator: Operator;
  #originMs = Date.now();
  #active: readonly Span[] = [];

  constructor(schedule: TrafficSchedule, hosts: TrafficHosts, installation: TrafficInstallation) {
    this.#schedule = schedule;
    this.#spans = spansOf(schedule);
    this.#hosts = hosts;
    this.#installation = installation;
    this.#injector = new TrafficInjector(hosts, schedule.setup);
    this.#operator = new Operator(hosts, installation, schedule.setup);
  }

  /** Resolves with the growing list of requests, once every proxy uses every server and nothing is wrong. */
  async start(context: CleanupContext, mayBeOlder: boolean): Promise<readonly ClientRequest[]> {
    const { seed, setup } = this.#schedule;
    this.#injector.startServers();
    await this.#installation.startClusterduck(setup.leader);
    await this.#operator.configure(mayBeOlder);
    await this.#installation.startProxies();
    const clients = new TrafficClients(this.#hosts.at(PROXY_HOST).ip, seed, () =>
      this.#injector.clientConditions(),
    );
    atEnd(context, () => clients.stop());
    for (const proxy of PROXIES)
      for (const server of setup.servers)
        await until(
          () => clients.requests.some((each) => each.proxy === proxy && each.server === server),
          `${proxy} uses the server on ${server}`,
        );
    await until(() => this.#triggered()?.length === setup.servers.length, "the trigger gets all nodes");
    let problems: readonly string[] = [];
    await until(
      async () => {
        const ending = await this.#observe();
        problems = [
          ...judgeEnding(ending).map(({ rule, text }) => `${rule}: ${text}`),
          ...(ending.status?.problems ?? []),
        ];
        return problems.length === 0;
      },
      () => `no problem before the first fault: ${problems.join("; ")}`,
    );
    if (this.#spans.some(({ kind }) => kind === "restore")) await this.#installation.saveSnapshot();
    return clients.requests;
  }

  async play(sent: readonly ClientRequest[]): Promise<TrafficRun> {
    const hosts = this.#hosts;
    const endMs = lengthMs(this.#schedule);
    this.#originMs = Date.now();
    await this.#playUntil(endMs + SLOW_MS + STEP_MS);
    this.#injector.liftCapacityLimits();
    let ending = await this.#observe();
    for (
      let pauseMs = 1_000;
      judgeEnding(ending).length > 0 && this.#nowMs() < endMs + ENDING_MAX_MS;
      pauseMs += 500
    ) {
      await this.#playUntil(this.#nowMs() + pauseMs);
      ending = await this.#observe();
    }
    hosts.note(`END ${ending.status?.headline ?? ""}`);
    // A dead rival would let every proxy pass.
    const exit = hosts.events.find(({ text }) => /^EXIT of \w+ (plain|server)/.test(text));
    if (exit !== undefined) throw new Error(exit.text);
    for (const { wallMs, text } of triggerRuns(hosts)) hosts.note(`TRIGGER wrote ${text}`, wallMs);
    for (const { wallMs, text } of await queryEvents(this.#installation)) hosts.note(`EVENT ${text}`, wallMs);
    const requests = sent
      .map((each) => ({ ...each, sentMs: each.sentMs - this.#originMs }))
      .filter(({ sentMs }) => sentMs >= 0 && sentMs < endMs);
    return {
      history: { requests, ending },
      events: this.format(hosts.events.filter(({ wallMs }) => wallMs >= this.#originMs)),
      log: this.format(hosts.log),
    };
  }

  format(lines: readonly LogLine[]): readonly string[] {
    return lines.map(
      ({ wallMs, text }) => `${((wallMs - this.#originMs) / 1_000).toFixed(3)} ${this.#hosts.named(text)}`,
    );
  }

  async #playUntil(endMs: number): Promise<void> {
    for (let nowMs = this.#nowMs(); nowMs < endMs; nowMs = this.#nowMs()) {
      const before = this.#active;
      const active = this.#spans
        .filter(({ fromMs, untilMs }) => fromMs <= nowMs && nowMs < untilMs)
        .concat(this.#operator.stopped ?? []);
      this.#active = active;
      for (const span of this.#spans)
        if (active.includes(span) !== before.includes(span))
          this.#hosts.note(
            `FAULT ${span.number} ${active.includes(span) ? "begins" : "ends"}: ${describeAction(span)}`,
          );
      if (isDeepStrictEqual(active, before)) this.#injector.applyDisks();
      else await this.#injector.apply(active);
      this.#operator.step(active);
      await delay(STEP_MS);
    }
  }

  async #observe(): Promise<Ending> {
    const nodes = this.#operator.wanted.nodes.map((node) => this.#hosts.named(node));
    return {
      truth: Object.fromEntries(
        nodes.map((node) => [node, this.#injector.conditionOf(node.split(":")[0] as Host)]),
      ),
      status: await queryStatus(this.#hosts, this.#installation),
      dns: await queryDns(this.#hosts),
      triggered: this.#triggered(),
    };
  }

  #triggered(): Ending["triggered"] {
    return JSON.parse(triggerRuns(this.#hosts).at(-1)?.text ?? "null");
  }

  #nowMs(): number {
    return Date.now() - this.#originMs;
  }
}
