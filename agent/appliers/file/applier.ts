import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { readOrEmpty } from "../../../common/system/read-or-empty.js";
import type { Applier, ApplierOptions, ApplyOutcome, Bundle } from "../applier.js";
import { updateProxy, updateServersOnly } from "./update-proxy.js";
import { composeFile, toDesiredFile } from "./desired-file.js";
import { canQuery } from "./driver.js";
import type { ProxyDriver } from "./driver.js";
import { createProxyHealthCheck } from "./health/health.js";
import { createFaultCheck } from "./faults.js";
import { readKeptLines } from "./takeover.js";
import { fileWithSpares } from "./disk/spare-files.js";
import { fileOwner } from "./disk/file-owner.js";
import { managedFiles, pathsOf, pathMismatchOf } from "./disk/managed-files.js";
import { statePathPrefix, applierStateStore, toleratingFullDisk } from "./applier-state.js";
import type { ApplierState } from "./applier-state.js";
import { isOlderToken } from "../../../common/model/delivery.js";
import { createApplyQueue } from "./apply-queue.js";
import type { ApplyTools, AttemptResult } from "./apply-job.js";
import { isRunningStructure, parseDiskState } from "./disk/disk-state.js";

/** Each retry omits the lines that the validator rejected. It reports many per run, so a few attempts are enough. */
const ATTEMPTS_MAX = 8;

export interface FileApplier extends Applier {
  /**
   * Applies the driver's `withLocalChecks` to the installed file, which clusterduck must own entirely.
   * Leaves the change to an urgent bundle that is waiting, which a reload of its own would delay by `reload_every`.
   * @returns The error, or empty.
   */
  rewrite(signal: AbortSignal): Promise<string>;
}

/**
 * Applies bundles (rendered files) to one proxy that is configured by a file. An update first changes servers through
 * the runtime API, which takes a millisecond. It then validates and replaces the file, reloads the proxy if the change
 * requires it, and reads the running state back.
 */
export function createFileApplier(proxy: ProxyDriver, options: ApplierOptions): FileApplier {
  const { balancer, target, clock } = options;
  const statePrefix = statePathPrefix(proxy.kind, options.stateDir, balancer, target);
  const diskStore = applierStateStore(statePrefix, target.path);
  const store = proxy.reservesSpace ? toleratingFullDisk(diskStore) : diskStore;
  const files = proxy.reservesSpace ? fileWithSpares(target.path) : managedFiles(target, statePrefix);
  const owners = pathsOf(target).map((path) => fileOwner(path, options.stateDir, clock));
  const reloads = { lastMs: null as number | null };
  let last: { readonly bundle: Bundle; readonly signal: AbortSignal; readonly error: string } | null = null;
  let omitted: readonly string[] = [];

  async function execute(bundle: Bundle, signal: AbortSignal): Promise<ApplyOutcome & AttemptResult> {
    const startedMs = clock.monotonicMs();
    let result: AttemptResult;
    try {
      result = await update(bundle, signal);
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
    last = { bundle: { ...bundle, mustReload: false }, signal, error: result.error };
    omitted = proxy.omissions?.describe() ?? [];
    return {
      balancer,
      wantedGeneration: bundle.generation,
      ...result,
      warnings: [...(proxy.warnings?.() ?? []), ...result.warnings],
      durationMs: clock.monotonicMs() - startedMs,
      fencing: bundle.fencing,
    };
  }

  /** Applies the files first, so that a forced reload that keeps failing cannot block server changes. */
  async function update(bundle: Bundle, signal: AbortSignal): Promise<AttemptResult> {
    const isForced = bundle.mustReload === true || (await store.load()).reloadError !== undefined;
    proxy.beginUpdate?.(isForced);
    const unforced = { ...bundle, mustReload: false };
    let result = await attempt(unforced, signal);
    for (let attempts = 1; attempts < ATTEMPTS_MAX && shouldRetry(result, signal); attempts++)
      result = await attempt(unforced, signal);
    if (!isForced) return result;

    const needsReload =
      proxy.isWatchingFiles ?? (target.reload.kind !== "none" && result.method !== "reload");
    if (result.error === "" && needsReload) result = await attempt({ ...bundle, mustReload: true }, signal);
    await store.save({ ...(await store.load()), reloadError: result.error || undefined });
    return result;
  }

  function shouldRetry({ method }: AttemptResult, signal: AbortSignal): boolean {
    return method === "refused" && !signal.aborted && proxy.canRetry?.() === true;
  }

  async function attempt(bundle: Bundle, signal: AbortSignal): Promise<AttemptResult> {
    const stored = { ...(await store.load()), files: bundle.files.flatMap(({ name }) => name ?? []) };
    if (isOlderToken(bundle.fencing, stored.fencing)) {
      const { term, index } = stored.fencing;
      const message = `Cannot apply generation ${bundle.generation} (term ${bundle.fencing.term}, index ${bundle.fencing.index}): a newer update (term ${term}, index ${index}) was already applied`;
      throw new ClusterduckError("CONFLICT", message);
    }
    const pathMismatch = pathMismatchOf(bundle.files, target);
    if (pathMismatch !== null) {
      const message = `Cannot apply generation ${bundle.generation} to load balancer "${balancer}": ${pathMismatch}`;
      throw new ClusterduckError("CONFLICT", message);
    }
    await claimFiles();
    const onDisk = await files.read(stored.files).catch(async (thrown: unknown) => {
      await reconcileWithoutFile(bundle, stored);
      throw thrown;
    });
    const kept = bundle.files[0]?.role === "config" ? await readKeptLines(target.path, onDisk, proxy) : [];
    const desired = composeFile(bundle, onDisk, target.path, stored, proxy, kept);
    if (desired.kind === "refused") throw new ClusterduckError("CONFLICT", desired.problem);
    const tools = currentTools();
    const job = { bundle, stored, onDisk, desired, signal };
    const result = await updateProxy(tools, job);
    const isRejected = result.method === "refused" || result.method === "restored";
    return isRejected && bundle.mustReload !== true ? updateServersOnly(tools, job, result) : result;
  }

  async function rewrite(signal: AbortSignal): Promise<string> {
    const stored = await store.load();
    const onDisk = await files.read(stored.files);
    if (onDisk === null || signal.aborted || queue.hasUrgent()) return "";
    await claimFiles();
    const { generation } = parseDiskState(onDisk, "all", stored, proxy);
    const bundle = {
      balancer,
      kind: proxy.kind,
      generation,
      files: [],
      fencing: stored.fencing,
      isUrgent: true,
    };
    const desired = toDesiredFile(proxy.withLocalChecks?.(onDisk) ?? onDisk, "all", null, proxy);
    const tools = { ...currentTools(), hasNewer: () => queue.hasUrgent() };
    return (await updateProxy(tools, { bundle, stored, onDisk, desired, signal })).error;
  }

  async function claimFiles(): Promise<void> {
    for (const owner of owners) {
      const conflict = await owner.claim();
      if (conflict !== null) throw new ClusterduckError("CONFLICT", conflict);
    }
  }

  function currentTools(): ApplyTools {
    const preemption = queue.preemption();
    return { target, files, store, proxy, clock, reloads, preemption, hasNewer: () => queue.hasNewer() };
  }

  /** Takes dead servers out of rotation even if the file is unreadable. Marker mode cannot work without the file. */
  async function reconcileWithoutFile(bundle: Bundle, stored: ApplierState): Promise<void> {
    if (options.mode === "marker") return;
    const desired = composeFile(bundle, null, target.path, stored, proxy);
    if (desired.kind === "composed") await proxy.link.reconcile(desired.parsed.servers, []);
  }

  async function observe(): ReturnType<Applier["observe"]> {
    try {
      for (const owner of owners) await owner.renew();
      const stored = await store.load();
      const onDisk = await files.read(stored.files);
      const owned = options.mode === "marker" || stored.adopted !== null ? "markers" : "all";
      if (onDisk === null) return { appliedGeneration: "", observedGeneration: "", error: "" };

      const disk = parseDiskState(onDisk, owned, stored, proxy);
      const appliedGeneration = disk.generation;
      if (stored.reloadError !== undefined)
        return { appliedGeneration, observedGeneration: "", error: stored.reloadError };
      const status = await proxy.link.inspect(disk.servers);
      if (!canQuery(status)) {
        // The proxy cannot be queried, so use the stored state. The process may have died between write and reload.
        const isReloadPending = target.reload.kind !== "none" && stored.loaded?.checksum !== disk.checksum;
        const error =
          disk.error ||
          (isReloadPending ? `"${target.path}" was written, but the proxy has not been reloaded yet` : "");
        return { appliedGeneration, observedGeneration: "", error };
      }
      if (status.kind === "unknown") {
        // The last update already warned about the missing socket. It is not an error while the master is running.
        const outage = await proxy.processes?.outageOf(status, stored.loaded?.master ?? null);
        const wasReported = stored.loaded?.checksum === disk.checksum && stored.loaded.worker === null;
        const error = wasReported && outage?.master != null ? disk.error : status.problem;
        return { appliedGeneration, observedGeneration: "", error };
      }
      const isCurrent = isRunningStructure(disk.structure, status, stored, disk);
      return {
        appliedGeneration,
        observedGeneration: isCurrent ? appliedGeneration : (status.running.marker ?? ""),
        error: disk.error === "" && !status.isMatched ? status.difference : disk.error,
      };
    } catch (thrown) {
      return { appliedGeneration: "", observedGeneration: "", error: messageOf(thrown) };
    }
  }

  /** Offers omitted servers again. Their cause, such as a missing CA file, can be fixed without a new generation. */
  async function retryAndObserve(): ReturnType<Applier["observe"]> {
    const observed = await observe();
    if (observed.error !== "" || proxy.omissions?.isRetryDue(await readOrEmpty(target.path)) !== true)
      return observed;
    // After a restart there is no bundle. The error makes the leader send it.
    if (last === null) return { ...observed, error: "The file omits settings that the proxy has rejected" };
    if (last.bundle.generation !== observed.appliedGeneration) return observed;
    const before = String(proxy.warnings?.());
    const { appliedGeneration, observedGeneration, error, warnings } = await execute(
      last.bundle,
      last.signal,
    );
    const hasChanged = String(proxy.warnings?.()) !== before;
    return { appliedGeneration, observedGeneration, error, ...(hasChanged && { warnings }) };
  }

  const checkHealth = createProxyHealthCheck(proxy, options);
  const checkFaults = createFaultCheck(proxy, options);
  const queue = createApplyQueue({ clock, quietMs: target.quietMs, quietMaxMs: target.quietMaxMs, execute });
  return {
    apply: (bundle, signal) => queue.submit(bundle, signal),
    observe: () => queue.whenIdle(retryAndObserve),
    rewrite: (signal) => queue.whenIdle(() => rewrite(signal)).catch(messageOf),
    health: async () => {
      // A failed update is reported already, and the checks would repeat its cause.
      const [health, found] = await Promise.all([
        checkHealth(),
        last === null || last.error === "" ? checkFaults() : [],
      ]);
      const faults = [...omitted, ...found];
      return faults.length === 0 ? health : { ...health, faults };
    },
  };
}
