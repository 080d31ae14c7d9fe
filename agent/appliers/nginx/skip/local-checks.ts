import type { Clock } from "../../../../common/async/clock.js";
import { systemRandom } from "../../../../common/async/random.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { ObservationReport } from "../../../../common/model/observation.js";
import { createHealthCheck } from "../../../checks/registry.js";
import type { Schedule, ScheduledNode } from "../../../checks/schedule.js";
import { createSchedule } from "../../../checks/schedule/scheduler.js";
import { chooseSkipped, shouldTakeBack, type LocalResult } from "./skip-rule.js";
import { checkedUpstreamsOf, withSkipMarks, type CheckedServer } from "./upstream-text.js";

type Tracked = {
  server: CheckedServer;
  result: LocalResult | null;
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
  #schedule: Schedule | null = null;
  #text = "";
  #upstreams: readonly (readonly CheckedServer[])[] = [];
  #tracked: ReadonlyMap<string, Tracked> = new Map();

  /** @param onNews Called after a check that may change `isOutdated`. */
  constructor(clock: Clock, onNews: () => void) {
    this.#clock = clock;
    this.#onNews = onNews;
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
      ({ server, result }) => server.isInRotation && !server.isMarked && result?.kind === "failing",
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
      createCheck: createHealthCheck,
      execChecks: {},
      processWatcher: null,
      hostLoadSource: null,
      isReceiverBatching: true,
      onReports: (reports) => reports.forEach((report) => this.#record(report)),
    });
    this.#schedule.assign(servers.map(toScheduled));
  }

  /** Checks the servers that a new file puts back into rotation, so that an old failure does not delay their return. */
  recheckReturning(text: string): void {
    for (const { key, isInRotation } of checkedUpstreamsOf(text).flat()) {
      const known = this.#tracked.get(key);
      if (isInRotation && known?.server.isInRotation === false && known.result?.kind === "failing")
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
        ({ server, result }) => server.isMarked || (result?.kind === "failing" && result.sinceMs <= beforeMs),
      )
      .map(({ server }) => server.key);
  }

  #choose(servers: readonly CheckedServer[]): ReadonlySet<string> {
    const inRotation = servers.filter(({ isInRotation }) => isInRotation);
    const areMostOut = servers.filter(({ mayReturn }) => mayReturn).length > inRotation.length;
    const takenBack = servers.filter(({ key, mayReturn }) => {
      const known = this.#tracked.get(key);
      return (
        mayReturn &&
        known?.server.mayReturn === true &&
        shouldTakeBack(known, { isTakenBack: known.server.isMarked, areMostOut })
      );
    });
    const candidates = [...inRotation, ...takenBack].map(({ key, isBackup }) => {
      const { server, result = null, skips = 0 } = this.#tracked.get(key) ?? {};
      return { key, isBackup, result, skips, isSkipped: server?.isMarked === true && server.isInRotation };
    });
    return new Set([
      ...chooseSkipped(candidates, this.#clock.monotonicMs()),
      ...takenBack.map(({ key }) => key),
    ]);
  }

  #track(server: CheckedServer): Tracked {
    const nowMs = this.#clock.monotonicMs();
    const known = this.#tracked.get(server.key);
    // A mark from before a restart is reported without a gap.
    if (known === undefined) return { server, result: null, skips: 0, changedMs: -Infinity };
    const { isMarked, isInRotation } = known.server;
    if (server.isMarked === isMarked && server.isInRotation === isInRotation) return { ...known, server };
    const recent = isMarked || nowMs - known.changedMs < STABLE_MS ? known.skips : 0;
    // The coordinators' decision is newer than the last pass.
    const isRefuted = isInRotation && !server.isInRotation && known.result?.kind === "passing";
    return {
      server,
      result: isRefuted ? null : known.result,
      skips: recent + Number(server.isMarked),
      changedMs: nowMs,
    };
  }

  #record({ node, observation: { outcome }, consecutive, takenAtMs }: ObservationReport): void {
    const tracked = this.#tracked.get(nodeKey(node));
    if (tracked === undefined || outcome === "inconclusive") return;
    const { server, result: before } = tracked;
    const failure = consecutive < server.check.fall ? "suspect" : "failing";
    const kind = outcome === "failed" ? failure : "passing";
    const sinceMs = before === null || consecutive === 1 ? takenAtMs : before.sinceMs;
    tracked.result = { kind, sinceMs, lastMs: takenAtMs };
    if (kind !== before?.kind || (server.mayReturn && !server.isMarked && kind === "passing")) this.#onNews();
  }
}

function toScheduled({ node, check }: CheckedServer): ScheduledNode {
  return { node, epoch: 0, clusterType: "tcp", checks: [check] };
}
