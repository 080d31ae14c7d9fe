import type { Clock } from "../../../../common/async/clock.js";
import { systemRandom } from "../../../../common/async/random.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { ObservationReport } from "../../../../common/model/observation.js";
import { createHealthCheck } from "../../../checks/registry.js";
import type { Schedule } from "../../../checks/schedule.js";
import type { ScheduledNode } from "../../../../common/model/assignment.js";
import { createSchedule } from "../../../checks/schedule/scheduler.js";
import { chooseServers, withObservation, type LocalResults } from "./skip-rule.js";
import { checkedUpstreamsOf, withSkipMarks, type CheckedServer } from "./upstream-text.js";

type Tracked = {
  server: CheckedServer;
  results: LocalResults | null;
  skips: number;
  /** When the server was last marked or unmarked, or entered or left rotation. */
  changedMs: number;
};

/** A server that has served for this long no longer counts as flapping. */
const STABLE_MS = 300_000;
/** Long enough for a server that fails everywhere to leave rotation. */
const REPORT_AFTER_MS = 5_000;

/**
 * Checks the servers of an nginx file from this host. That includes those out of rotation, so that one which panic mode
 * puts back gets no request. The file is the only record of which servers are skipped.
 */
export class LocalChecks {
  readonly #clock: Clock;
  readonly #onNews: () => void;
  readonly #createCheck: typeof createHealthCheck;
  #schedule: Schedule | null = null;
  #text = "";
  #upstreams: readonly (readonly CheckedServer[])[] = [];
  #tracked: ReadonlyMap<string, Tracked> = new Map();

  /** @param onNews Called after a check that may change `isOutdated`. */
  constructor(clock: Clock, onNews: () => void, createCheck = createHealthCheck) {
    this.#clock = clock;
    this.#onNews = onNews;
    this.#createCheck = createCheck;
  }

  get isEmpty(): boolean {
    return this.#tracked.size === 0;
  }

  /** Whether the file should mark other servers than it does. */
  get isOutdated(): boolean {
    return this.#upstreams.some((servers) => {
      const chosen = this.#choose(servers);
      return servers.some(
        (each) => (each.isInRotation || each.mayReturn) && each.isMarked !== chosen.has(each.key),
      );
    });
  }

  /** Whether time alone may make the file outdated soon. */
  get hasUnmarkedFailure(): boolean {
    return [...this.#tracked.values()].some(
      ({ server, results }) => server.isInRotation && !server.isMarked && results?.check.kind === "failing",
    );
  }

  /** Takes the text of the installed file. An empty text ends all checks. */
  follow(text: string): void {
    if (text === this.#text) return;
    this.#text = text;
    this.#upstreams = checkedUpstreamsOf(text);
    // Two host names may have one address. The line in rotation comes last, and wins.
    const servers = this.#upstreams.flat().sort((a, b) => Number(a.isInRotation) - Number(b.isInRotation));
    this.#tracked = new Map(servers.map((server) => [server.key, this.#track(server)]));
    if (this.isEmpty) {
      this.#schedule?.close();
      this.#schedule = null;
      return;
    }
    this.#schedule ??= createSchedule({
      clock: this.#clock,
      random: systemRandom,
      createCheck: this.#createCheck,
      execChecks: {},
      processWatcher: null,
      hostLoadSource: null,
      ignoresOverload: true,
      isReceiverBatching: true,
      onReports: (reports) => reports.forEach((report) => this.#record(report)),
    });
    this.#schedule.assign(servers.map(toScheduled));
  }

  /** Checks the servers that a new file puts back into rotation, so that an old failure does not delay their return. */
  recheckReturning(text: string): void {
    for (const { key, isInRotation } of checkedUpstreamsOf(text).flat()) {
      const known = this.#tracked.get(key);
      if (isInRotation && known?.server.isInRotation === false && known.results?.check.kind === "failing")
        this.#schedule?.probe(toScheduled(known.server), 1);
    }
  }

  mark(text: string): string {
    return withSkipMarks(text, (servers) => this.#choose(servers));
  }

  /** The servers in rotation that this host skips, or that fail here together with all others. */
  unanswered(): readonly string[] {
    const beforeMs = this.#clock.monotonicMs() - REPORT_AFTER_MS;
    return [...this.#tracked.values()]
      .filter(({ server, changedMs }) => server.isInRotation && changedMs <= beforeMs)
      .filter(
        ({ server, results }) =>
          server.isMarked || (results?.check.kind === "failing" && results.check.sinceMs <= beforeMs),
      )
      .map(({ server }) => server.key);
  }

  /** The servers to mark. They may be those of a file that is not installed yet. */
  #choose(servers: readonly CheckedServer[]): ReadonlySet<string> {
    const candidates = servers
      .filter(({ isInRotation, mayReturn }) => isInRotation || mayReturn)
      .map((server) => {
        const installed = this.#tracked.get(server.key)?.server;
        const isMarked = installed?.isMarked === true && installed.isInRotation === server.isInRotation;
        const { results, skips } = this.#track({ ...server, isMarked });
        // Panic mode may add a server that is known to be unreachable. It is already disabled, so the delay before a skip does not apply.
        const staysOut = installed?.isInRotation === false && results?.reach.kind === "failing";
        return { ...server, results, skips, isUsed: server.isInRotation !== isMarked && !staysOut };
      });
    const used = new Set(chooseServers(candidates, this.#clock.monotonicMs()));
    return new Set(candidates.filter((each) => used.has(each) !== each.isInRotation).map(({ key }) => key));
  }

  #track(server: CheckedServer): Tracked {
    const nowMs = this.#clock.monotonicMs();
    const known = this.#tracked.get(server.key);
    // A mark from before a restart is reported without a gap.
    if (known === undefined) return { server, results: null, skips: 0, changedMs: -Infinity };
    const { isMarked, isInRotation } = known.server;
    if (server.isMarked === isMarked && server.isInRotation === isInRotation) return { ...known, server };
    const recent = isMarked || nowMs - known.changedMs < STABLE_MS ? known.skips : 0;
    // The coordinators' decision is newer than the last pass.
    const isRefuted = isInRotation && !server.isInRotation && known.results?.check.kind === "passing";
    // A removal by the coordinators does not count, because their flap damping covers it.
    const isSkip = server.isInRotation ? server.isMarked : isMarked && !isInRotation;
    return {
      server,
      results: isRefuted ? null : known.results,
      skips: recent + Number(isSkip),
      changedMs: nowMs,
    };
  }

  #record({ node, observation, consecutive, takenAtMs }: ObservationReport): void {
    const tracked = this.#tracked.get(nodeKey(node));
    if (tracked === undefined || observation.outcome === "inconclusive") return;
    const { server, results: before } = tracked;
    tracked.results = withObservation(before, observation, consecutive >= server.check.fall, takenAtMs);
    const { check, reach } = tracked.results;
    const awaitsReturn = server.mayReturn && !server.isMarked && check.kind === "passing";
    if (check.kind !== before?.check.kind || reach.kind !== before.reach.kind || awaitsReturn) this.#onNews();
  }
}

function toScheduled({ node, check }: CheckedServer): ScheduledNode {
  return { node, epoch: 0, clusterType: "tcp", checks: [check] };
}
