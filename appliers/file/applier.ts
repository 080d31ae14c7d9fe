import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Applier, ApplierOptions, ApplyOutcome, Bundle } from "../applier.js";
import { changeProxy } from "./change.js";
import { compose } from "./desired.js";
import { canAsk } from "./driver.js";
import type { ProxyDriver } from "./driver.js";
import { healthWatch } from "./health.js";
import { fileOwner } from "./file-owner.js";
import { managedFiles, pathsOf, placeProblem } from "./managed-files.js";
import { memoryBase, memoryStore } from "./memory.js";
import type { ApplierMemory } from "./memory.js";
import { isOlder, newestWins } from "./newest-wins.js";
import type { Result } from "./change-parts.js";
import { isRunningStructure, parseDiskState } from "./disk-state.js";
import { updateServersOnly } from "./servers-only.js";

/** A check names all that is wrong at once, or in a few steps. */
const TRIES_MAX = 5;

/**
 * Applies bundles to one proxy that reads a file. The order of things: what needs no reload is done first, over a socket,
 * because it takes a millisecond; then the file is validated and replaced; then the proxy is reloaded, if
 * anything changed that only a reload can change; then it is read back.
 */
export function createFileApplier(proxy: ProxyDriver, options: ApplierOptions): Applier {
  const { balancer, target, clock } = options;
  const base = memoryBase(proxy.kind, options.stateDir, balancer, target);
  const store = memoryStore(base, target.path);
  const files = managedFiles(target, base);
  const owners = pathsOf(target).map((path) => fileOwner(path, options.stateDir, clock));
  const reloads = { lastMs: null as number | null };

  async function execute(bundle: Bundle, signal: AbortSignal): Promise<ApplyOutcome> {
    const startedMs = clock.monotonicMs();
    let result: Result;
    try {
      result = await attempt(bundle, signal);
      for (let tries = 1; tries < TRIES_MAX && isWorthAnother(result, signal); tries++)
        result = await attempt(bundle, signal);
    } catch (thrown) {
      const onDisk = await observe().catch(() => null);
      result = {
        method: "refused",
        appliedGeneration: onDisk?.appliedGeneration ?? "",
        observedGeneration: onDisk?.observedGeneration ?? "",
        error: messageOf(thrown),
        warnings: [],
      };
    }
    return {
      balancer,
      wantedGeneration: bundle.generation,
      ...result,
      durationMs: clock.monotonicMs() - startedMs,
      fencing: bundle.fencing,
    };
  }

  function isWorthAnother({ method }: Result, signal: AbortSignal): boolean {
    return method === "refused" && !signal.aborted && proxy.mayGoFurther?.() === true;
  }

  async function attempt(bundle: Bundle, signal: AbortSignal): Promise<Result> {
    const memory = { ...(await store.load()), files: bundle.files.flatMap(({ name }) => name ?? []) };
    if (isOlder(bundle.fencing, memory.fencing)) {
      const { term, index } = memory.fencing;
      const message = `Cannot apply generation ${bundle.generation} (term ${bundle.fencing.term}, index ${bundle.fencing.index}): a newer update (term ${term}, index ${index}) was already applied`;
      throw new ClusterduckError("CONFLICT", message);
    }
    const misplaced = placeProblem(bundle.files, target);
    if (misplaced !== null) {
      const message = `Cannot apply generation ${bundle.generation} to load balancer "${balancer}": ${misplaced}`;
      throw new ClusterduckError("CONFLICT", message);
    }
    for (const owner of owners) {
      const rival = await owner.claim();
      if (rival !== null) throw new ClusterduckError("CONFLICT", rival);
    }
    const onDisk = await files.read(memory.files).catch(async (thrown: unknown) => {
      await bringWithoutFile(bundle, memory);
      throw thrown;
    });
    const desired = compose(bundle, onDisk, target.path, memory, proxy);
    if (desired.kind === "refused") throw new ClusterduckError("CONFLICT", desired.problem);
    const preemption = queue.preemption();
    const tools = {
      target,
      files,
      store,
      proxy,
      clock,
      reloads,
      preemption,
      hasNewer: () => queue.hasNewer(),
    };
    const change = { bundle, memory, onDisk, desired, signal };
    const result = await changeProxy(tools, change);
    const isRejected = result.method === "refused" || result.method === "restored";
    return isRejected ? updateServersOnly(tools, change, result) : result;
  }

  /** Whatever is wrong with the file: a server that died gets no traffic. Lines within a user's file need that file. */
  async function bringWithoutFile(bundle: Bundle, memory: ApplierMemory): Promise<void> {
    if (options.mode === "marker") return;
    const desired = compose(bundle, null, target.path, memory, proxy);
    if (desired.kind === "composed") await proxy.link.bring(desired.facts.servers, []);
  }

  async function observe(): ReturnType<Applier["observe"]> {
    try {
      for (const owner of owners) await owner.renew();
      const memory = await store.load();
      const onDisk = await files.read(memory.files);
      const owned = options.mode === "marker" || memory.adopted !== null ? "markers" : "all";
      if (onDisk === null) return { appliedGeneration: "", observedGeneration: "", error: "" };

      const disk = parseDiskState(onDisk, owned, memory, proxy);
      const appliedGeneration = disk.generation;
      const sight = await proxy.link.look(disk.servers);
      if (!canAsk(sight)) {
        // It cannot be asked, so what we know of it counts: we may have been ended between writing and reloading.
        const isOwed = target.reload.kind !== "none" && memory.loaded?.checksum !== disk.checksum;
        const error =
          disk.error ||
          (isOwed ? `"${target.path}" was written, but the proxy has not been reloaded yet` : "");
        return { appliedGeneration, observedGeneration: "", error };
      }
      if (sight.kind === "unseen") {
        // A change has told of it already, as a warning; nothing else is wrong as long as the proxy runs.
        const outage = await proxy.processes?.outageOf(sight, memory.loaded?.master ?? null);
        const isTold = memory.loaded?.checksum === disk.checksum && memory.loaded.worker === null;
        const error = isTold && outage?.master != null ? disk.error : sight.problem;
        return { appliedGeneration, observedGeneration: "", error };
      }
      const isCurrent = isRunningStructure(disk.structure, sight, memory, disk);
      return {
        appliedGeneration,
        observedGeneration: isCurrent ? appliedGeneration : (sight.running.marker ?? ""),
        error: disk.error === "" && !sight.isMatched ? sight.difference : disk.error,
      };
    } catch (thrown) {
      return { appliedGeneration: "", observedGeneration: "", error: messageOf(thrown) };
    }
  }

  const queue = newestWins({ clock, quietMs: target.quietMs, quietMaxMs: target.quietMaxMs, execute });
  return {
    apply: async (bundle, signal) => {
      proxy.beginUpdate?.();
      const outcome = await queue.submit(bundle, signal);
      return { ...outcome, warnings: [...(proxy.warnings?.() ?? []), ...outcome.warnings] };
    },
    observe: () => queue.whenIdle(observe),
    health: healthWatch(proxy, options),
  };
}
