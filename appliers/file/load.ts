import { PROXY_RULES } from "../../common/config/proxy-kinds.js";
import { markerOf } from "../../common/model/generation.js";
import { withAnySignal } from "../../common/async/any-signal.js";
import { NEW_FILE_MODE, adoptedOf, done, nothing, processesOf, remember } from "./change-parts.js";
import type { Change, ChangeTools, Result } from "./change-parts.js";
import { checksumOf } from "./desired.js";
import { parseDiskState } from "./disk-state.js";
import { canAsk } from "./driver.js";
import type { OwnedServer, ReloadOutcome, Sight, SocketOutage } from "./driver.js";

/** How long an old worker may still answer on the control socket after the new one has; and how often to ask again. */
const TOGETHER_MS = 2_000;
const TOGETHER_POLL_MS = 10;

export type Loading = {
  readonly validated: string;
  readonly warnings: readonly string[];
  readonly sight: Sight;
  readonly before: readonly OwnedServer[];
  readonly outage: SocketOutage | null;
};

/** Reloads, proves it, and puts the last good file back when the proxy rejects the new one. */
export async function load(tools: ChangeTools, change: Change, loading: Loading): Promise<Result> {
  const { target, proxy, store } = tools;
  const { bundle, desired } = change;
  const { title } = PROXY_RULES[proxy.kind];
  if (!(await waitForTurn(tools, change))) {
    const problem = "The reload was skipped because a newer update arrived or clusterduck is stopping";
    return { ...nothing(problem), appliedGeneration: bundle.generation, warnings: loading.warnings };
  }
  const outcome = await reloadNow(tools, change.signal, loading.outage);
  if (outcome.kind === "skipped") {
    const result = done(bundle, "unchanged", loading.sight, false, loading.warnings);
    return canAsk(loading.sight) ? { ...result, error: notYetLoaded(title, loading.sight, target) } : result;
  }
  if (outcome.kind === "notRunning") {
    return {
      ...nothing(outcome.problem),
      appliedGeneration: bundle.generation,
      method: "reload",
      warnings: loading.warnings,
    };
  }
  if (outcome.kind === "rejected") return restore(tools, change, loading, outcome.problem);

  // A server state file, or a command given before, may differ from what the file says.
  const sight = await bringNewWorker(tools, change, loading.sight);
  if (sight.kind === "unseen" && loading.outage !== null) {
    return loadedDuringOutage(tools, change, { ...loading, outage: loading.outage }, outcome.isProven);
  }
  if (sight.kind === "unseen" && canAsk(sight)) {
    return restore(tools, change, loading, `${title} does not respond after the reload: ${sight.problem}`);
  }
  const isOurs =
    desired.owned === "markers" ||
    sight.kind === "unseen" ||
    sight.running.marker === null ||
    sight.running.marker === markerOf(bundle.generation);
  const isCurrent = sight.kind === "seen" && sight.isMatched && isOurs;
  if (isCurrent || !canAsk(sight)) {
    await Promise.all([remember(tools, change, loading.validated, sight), store.saveLastGood(desired.text)]);
  }
  const suspended =
    sight.kind === "seen" ? await proxy.processes?.resumeOldWorkers(sight.running.worker) : [];
  const warnings = [...loading.warnings, ...(suspended ?? [])];
  const result = done(bundle, "reload", sight, isCurrent, warnings);
  if (!isOurs) {
    const hint = proxy.wrongFileHint === undefined ? "" : `; ${proxy.wrongFileHint}`;
    const error = `${title} reloaded, but did not load this file${hint}`;
    return { ...result, error };
  }
  if (sight.kind === "seen" && !isCurrent) {
    return {
      ...result,
      error: `${title} reloaded, but its running configuration differs from the file: ${sight.difference}`,
    };
  }
  return outcome.isProven || canAsk(sight)
    ? result
    : {
        ...result,
        warnings: [
          ...result.warnings,
          `The reload cannot be verified: ${sight.kind === "unseen" ? sight.problem : ""}`,
        ],
      };
}

/** Old and new worker share the control socket for a moment, and either may answer. */
async function bringNewWorker(
  { proxy: { link }, clock }: ChangeTools,
  { desired }: Change,
  before: Sight,
): Promise<Sight> {
  const oldWorker = before.kind === "seen" ? before.running.worker : null;
  const deadlineMs = clock.monotonicMs() + TOGETHER_MS;
  for (;;) {
    const sight = await link.bring(desired.facts.servers, []);
    const isOld = sight.kind === "seen" && oldWorker !== null && sight.running.worker === oldWorker;
    if (!isOld || clock.monotonicMs() >= deadlineMs) return sight;
    await clock.sleep(TOGETHER_POLL_MS);
  }
}

/** With `reload: none` only an operator makes a proxy take a file. */
function notYetLoaded(title: string, sight: Sight, { path }: ChangeTools["target"]): string {
  const why = sight.kind === "unseen" ? sight.problem : sight.difference || "it is running an older version";
  return `"${path}" was written, but ${title} has not loaded it (${why}); reload ${title} manually, because "reload" is set to none`;
}

/** Neither before the reload nor after it could the proxy be asked: its processes are the proof, or there is none. */
async function loadedDuringOutage(
  tools: ChangeTools,
  change: Change,
  { validated, warnings, sight, outage }: Loading & { readonly outage: SocketOutage },
  isProven: boolean,
): Promise<Result> {
  await remember(tools, change, validated, sight, outage);
  const result = done(change.bundle, "reload", sight, false, warnings);
  if (!isProven) return { ...result, error: outage.unverifiedError };
  await tools.store.saveLastGood(change.desired.text);
  return { ...result, warnings: [...warnings, outage.warning] };
}

/** Keeps to the rate; false when a newer bundle has come meanwhile, which then reloads for both. */
async function waitForTurn(
  { target, clock, reloads, hasNewer, preemption }: ChangeTools,
  { bundle, signal }: Change,
): Promise<boolean> {
  const dueMs = reloads.lastMs === null ? 0 : reloads.lastMs + target.reloadEveryMs;
  const restMs = dueMs - clock.monotonicMs();
  if (restMs <= 0 || bundle.hasNewPrimary === true) return true;
  await withAnySignal([signal, preemption], (either) => clock.sleep(restMs, either));
  return !signal.aborted && !hasNewer();
}

async function reloadNow(
  { proxy, clock, reloads }: ChangeTools,
  signal: AbortSignal,
  outage: SocketOutage | null,
): Promise<ReloadOutcome> {
  reloads.lastMs = clock.monotonicMs();
  return proxy.reload({ clock, signal, worker: () => proxy.link.worker() }, outage);
}

async function restore(
  tools: ChangeTools,
  change: Change,
  loading: Loading,
  problem: string,
): Promise<Result> {
  const { files, store, proxy } = tools;
  const { desired, memory, onDisk } = change;
  const warnings = loading.warnings;
  const good = await lastGoodOf(tools, change);
  if (good === null || good === desired.text) {
    const error = `${problem}; there is no previous file to restore`;
    return { ...nothing(error), appliedGeneration: change.bundle.generation, method: "reload", warnings };
  }
  const staged = await files.stage(good, tools.proxy.newFileMode ?? NEW_FILE_MODE);
  await staged.commit();
  // The master waits with a dead configuration until it gets a good one.
  const outcome = await reloadNow(tools, change.signal, loading.outage);
  // The old file knows nothing of what was decided since: what can be had without a reload still holds.
  const sight = await proxy.link.bring(desired.facts.servers, loading.before);
  const { checksum, structure, generation } = parseDiskState(good, desired.owned, memory, proxy);
  const loaded =
    outcome.kind === "reloaded"
      ? { checksum, structure, ...(await processesOf(tools, sight, loading.outage)) }
      : memory.loaded;
  // Adopted lines may stand in the file again, so what was known of them stays known.
  await store.save({
    ...memory,
    fencing: change.bundle.fencing,
    validated: "",
    loaded,
    adopted: adoptedOf(change),
  });
  const what = good === onDisk ? "the previous file" : "the last working file";
  return {
    ...nothing(`${problem}; ${what} was restored`),
    appliedGeneration: generation,
    method: "restored",
    warnings,
  };
}

/** In a user's own file only what we just replaced may come back: everything else in it is the user's. */
async function lastGoodOf(
  { store }: ChangeTools,
  { onDisk, memory, desired }: Change,
): Promise<string | null> {
  if (desired.owned === "markers") return onDisk;
  if (onDisk !== null && memory.loaded?.checksum === checksumOf(onDisk)) return onDisk;
  return (await store.loadLastGood()) ?? onDisk;
}
