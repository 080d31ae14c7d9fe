/**
 * Preloaded into a program with `--import`. Each connection to the socket $DUCK_FUZZ_WATCH/PID gets the CPU time of the
 * longest event loop turn since the last query, that turn's stacks, and the memory in use after garbage collection.
 */
import { createHook, executionAsyncResource } from "node:async_hooks";
import { readFileSync } from "node:fs";
import { Session } from "node:inspector";
import { createServer } from "node:net";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { isMainThread } from "node:worker_threads";

/** The minimum interval between two readings of the CPU time. One reading costs about 1% of it. */
const READ_EVERY_MS = 2;
const LONG_MS = 20;
const SAMPLE_EVERY_US = 10_000;
const FRAMES = 8;
const folder = process.env["DUCK_FUZZ_WATCH"];

/** CPU time of this thread only. It excludes GC and compiler threads, and time lost to other processes. */
function threadMs() {
  return Number(readFileSync("/proc/thread-self/schedstat", "utf8").split(" ")[0]) / 1e6;
}

/**
 * Measures turns. A turn is one callback plus all the promises and ticks that it causes, which run uninterrupted. Event
 * loop delay would be misleading: on a busy machine, many short turns queue up in one iteration.
 */
class Turns {
  longestMs = 0;
  /** Start and end of the longest turn, in `performance.now()` time. */
  longestSpanMs = [0, 0];
  #depth = 0;
  #beganAtMs = 0;
  #readAtMs = 0;
  #usedMs = 0;

  watch() {
    const before = () => {
      if (this.#depth++ === 0 && !isContinuation(executionAsyncResource())) this.next();
    };
    const after = () => void (this.#depth = Math.max(0, this.#depth - 1));
    createHook({ before, after }).enable();
  }

  next() {
    const nowMs = performance.now();
    if (nowMs - this.#beganAtMs > LONG_MS || nowMs - this.#readAtMs > READ_EVERY_MS) {
      const usedMs = threadMs();
      if (usedMs - this.#usedMs > this.longestMs) {
        this.longestMs = usedMs - this.#usedMs;
        this.longestSpanMs = [this.#beganAtMs, nowMs];
      }
      this.#usedMs = usedMs;
      this.#readAtMs = nowMs;
    }
    this.#beganAtMs = nowMs;
  }
}

function isContinuation(resource) {
  return resource instanceof Promise || ("callback" in resource && "args" in resource);
}

/** Profiles continuously. A long turn depends on all earlier input, so its seed alone rarely reproduces it. */
class Samples {
  #session = new Session();

  constructor() {
    this.#session.connect();
    this.#session.post("Profiler.enable");
    this.#session.post("Profiler.setSamplingInterval", { interval: SAMPLE_EVERY_US });
    this.#session.post("Profiler.start");
  }

  /** Describes the most frequent stacks of the interval, and restarts the profiler. */
  take([fromMs, toMs]) {
    let profile;
    this.#session.post("Profiler.stop", (_error, result) => ({ profile } = result));
    const nodes = new Map(profile.nodes.map((node) => [node.id, node]));
    for (const node of profile.nodes) for (const id of node.children ?? []) nodes.get(id).parent = node;
    const counts = new Map();
    let atMs = profile.startTime / 1e3 - (Number(process.hrtime.bigint()) / 1e6 - performance.now());
    for (const [at, id] of profile.samples.entries()) {
      atMs += profile.timeDeltas[at] / 1e3;
      if (atMs >= fromMs && atMs <= toMs) counts.set(id, (counts.get(id) ?? 0) + 1);
    }
    this.#session.post("Profiler.start");
    const most = [...counts].sort(([, left], [, right]) => right - left).slice(0, 4);
    return most.map(([id, count]) => `${count} times in ${stackOf(nodes.get(id), FRAMES).join(" < ")}`);
  }
}

function stackOf({ callFrame: { functionName, lineNumber, columnNumber }, parent }, frames) {
  if (parent === undefined || frames === 0) return [];
  return [functionName || `${lineNumber + 1}:${columnNumber + 1}`, ...stackOf(parent, frames - 1)];
}

if (
  folder !== undefined &&
  isMainThread &&
  /duck-(agent|coordinator|stream-worker)\.js$/.test(process.argv[1] ?? "")
) {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc");
  const turns = new Turns();
  const samples = new Samples();
  turns.watch();
  createServer((socket) => {
    socket.on("error", () => undefined);
    const longestTurnMs = turns.longestMs;
    const stacks = samples.take(turns.longestSpanMs);
    collect();
    const { heapUsed, external, rss } = process.memoryUsage();
    socket.end(JSON.stringify({ longestTurnMs, stacks, heldBytes: heapUsed + external, rssBytes: rss }));
    turns.next();
    turns.longestMs = 0;
  })
    .listen(`${folder}/${process.pid}`)
    .unref();
}
