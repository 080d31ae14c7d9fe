import { PROXY_RULES } from "../../../common/config/proxies/proxy-rules.js";
import { markerOf } from "../../../common/model/generation.js";
import { withAnySignal } from "../../../common/async/any-signal.js";
import {
  NEW_FILE_MODE,
  adoptedOf,
  appliedResult,
  processesOf,
  storeLoaded,
  failedResult,
  type ApplyJob,
  type ApplyTools,
  type AttemptResult,
} from "./apply-job.js";
import { checksumOf } from "./desired-file.js";
import { parseDiskState } from "./disk/disk-state.js";
import { canQuery } from "./driver.js";
import type { OwnedServer, ReloadOutcome, RuntimeStatus, SocketOutage } from "./driver.js";

/** How long the old worker may still respond on the control socket after the new one has started. */
const WORKER_OVERLAP_MS = 2_000;
const WORKER_POLL_MS = 10;

export type PendingReload = {
  readonly validated: string;
  readonly warnings: readonly string[];
  readonly status: RuntimeStatus;
  readonly before: readonly OwnedServer[];
  readonly outage: SocketOutage | null;
};

/** Reloads the proxy and verifies the result. Restores the last good file if the proxy rejects the new one. */
export async function reloadAndVerify(
  tools: ApplyTools,
  job: ApplyJob,
  pending: PendingReload,
): Promise<AttemptResult> {
  const { target, proxy, store } = tools;
  const { bundle, desired } = job;
  const { title } = PROXY_RULES[proxy.kind];
  const outcome = await reloadNow(tools, job, pending.outage);
  if (outcome.kind === "skipped") {
    const result = appliedResult(bundle, "unchanged", pending.status, false, pending.warnings);
    return canQuery(pending.status)
      ? { ...result, error: notLoadedError(title, pending.status, target) }
      : result;
  }
  if (outcome.kind === "notRunning")
    return failedResult("reload", bundle.generation, outcome.problem, pending.warnings);
  if (outcome.kind === "rejected") return restore(tools, job, pending, outcome.problem);

  // Reconcile again: a server state file or an earlier runtime command may override the file.
  const status = await reconcileNewWorker(tools, job, pending.status);
  if (status.kind === "unknown" && pending.outage !== null) {
    return finishReloadDuringOutage(tools, job, { ...pending, outage: pending.outage }, outcome.isVerified);
  }
  if (status.kind === "unknown" && canQuery(status)) {
    return restore(tools, job, pending, `${title} does not respond after the reload: ${status.problem}`);
  }
  const isOwnFile =
    desired.owned === "markers" ||
    status.kind === "unknown" ||
    status.running.marker === null ||
    status.running.marker === markerOf(bundle.generation);
  const isCurrent = status.kind === "known" && status.isMatched && isOwnFile;
  if (isCurrent || !canQuery(status)) {
    await Promise.all([storeLoaded(tools, job, pending.validated, status), store.saveLastGood(desired.text)]);
  }
  const resumeWarnings =
    status.kind === "known" ? await proxy.processes?.resumeOldWorkers(status.running.worker) : [];
  const warnings = [...pending.warnings, ...(resumeWarnings ?? [])];
  const result = appliedResult(bundle, "reload", status, isCurrent, warnings);
  if (!isOwnFile) {
    const hint = proxy.wrongFileHint === undefined ? "" : `; ${proxy.wrongFileHint}`;
    const error = `${title} reloaded, but did not load this file${hint}`;
    return { ...result, error };
  }
  if (status.kind === "known" && !isCurrent) {
    return {
      ...result,
      error: `${title} reloaded, but its running configuration differs from the file: ${status.difference}`,
    };
  }
  if (outcome.isVerified || status.kind === "known" || canQuery(status)) return result;
  return { ...result, warnings: [...result.warnings, `The reload cannot be verified: ${status.problem}`] };
}

/** Retries until the new worker responds, because both workers briefly share the control socket. */
async function reconcileNewWorker(
  { proxy: { link }, clock }: ApplyTools,
  { desired }: ApplyJob,
  before: RuntimeStatus,
): Promise<RuntimeStatus> {
  const oldWorker = before.kind === "known" ? before.running.worker : null;
  const deadlineMs = clock.monotonicMs() + WORKER_OVERLAP_MS;
  for (;;) {
    const status = await link.reconcile(desired.parsed.servers, []);
    const isOld = status.kind === "known" && oldWorker !== null && status.running.worker === oldWorker;
    if (!isOld || clock.monotonicMs() >= deadlineMs) return status;
    await clock.sleep(WORKER_POLL_MS);
  }
}

/** The error for `reload: none`, where the operator has to reload the proxy. */
function notLoadedError(title: string, status: RuntimeStatus, { path }: ApplyTools["target"]): string {
  const reason =
    status.kind === "unknown" ? status.problem : status.difference || "it is running an older version";
  return `"${path}" was written, but ${title} has not loaded it (${reason}); reload ${title} manually, because "reload" is set to none`;
}

/** The control socket was gone both before and after the reload, so only the process table can verify it. */
async function finishReloadDuringOutage(
  tools: ApplyTools,
  job: ApplyJob,
  { validated, warnings, status, outage }: PendingReload & { readonly outage: SocketOutage },
  isVerified: boolean,
): Promise<AttemptResult> {
  await storeLoaded(tools, job, validated, status, outage);
  const result = appliedResult(job.bundle, "reload", status, false, warnings);
  if (!isVerified) return { ...result, error: outage.unverifiedError };
  await tools.store.saveLastGood(job.desired.text);
  return { ...result, warnings: [...warnings, outage.warning] };
}

/** Enforces the reload rate limit. `skipped` if cancelled, or if a newer bundle arrived, whose reload covers this one. */
export async function awaitRateLimit(
  { target, proxy, store, clock, reloads, hasNewer, preemption }: ApplyTools,
  { bundle, desired, signal }: ApplyJob,
): Promise<"allowed" | "waited" | "skipped"> {
  const allowedAtMs = reloads.lastMs === null ? 0 : reloads.lastMs + target.reloadEveryMs;
  const waitMs = allowedAtMs - clock.monotonicMs();
  if (waitMs <= 0 || bundle.hasNewPrimary === true) return "allowed";
  if (proxy.isCutover?.((await store.loadLastGood()) ?? "", desired.text) === true) return "allowed";
  await withAnySignal([signal, preemption], (either) => clock.sleep(waitMs, either));
  return signal.aborted || hasNewer() ? "skipped" : "waited";
}

async function reloadNow(
  { proxy, clock, reloads }: ApplyTools,
  { signal, bundle }: ApplyJob,
  outage: SocketOutage | null,
): Promise<ReloadOutcome> {
  reloads.lastMs = clock.monotonicMs();
  return proxy.reload(
    { clock, signal, isForced: bundle.mustReload === true, worker: () => proxy.link.worker() },
    outage,
  );
}

async function restore(
  tools: ApplyTools,
  job: ApplyJob,
  pending: PendingReload,
  problem: string,
): Promise<AttemptResult> {
  const { files, store, proxy } = tools;
  const { desired, stored, onDisk } = job;
  const warnings = pending.warnings;
  const lastGood = await chooseFileToRestore(tools, job);
  if (lastGood === null || lastGood === desired.text) {
    const error =
      job.bundle.mustReload === true ? problem : `${problem}; there is no previous file to restore`;
    return failedResult("reload", job.bundle.generation, error, warnings);
  }
  const staged = await files.stage(lastGood, tools.proxy.newFileMode ?? NEW_FILE_MODE);
  await staged.commit();
  // After a failed reload, the master keeps the broken configuration until it is reloaded with a good one.
  const outcome = await reloadNow(tools, job, pending.outage);
  // The restored file has stale servers, so apply the wanted ones again through the runtime API.
  const status = await proxy.link.reconcile(desired.parsed.servers, pending.before);
  const { checksum, structure, generation } = parseDiskState(lastGood, desired.owned, stored, proxy);
  const loaded =
    outcome.kind === "reloaded"
      ? { checksum, structure, ...(await processesOf(tools, status, pending.outage)) }
      : stored.loaded;
  // The restored file may contain the user's original marker blocks, so keep their checksums to overwrite them again.
  await store.save({
    ...stored,
    fencing: job.bundle.fencing,
    validated: "",
    loaded,
    adopted: adoptedOf(job),
  });
  const restoredFile = lastGood === onDisk ? "the previous file" : "the last working file";
  return failedResult("restored", generation, `${problem}; ${restoredFile} was restored`, warnings);
}

/** Picks the file to restore. In marker mode only the content just replaced is safe, because the user owns the rest. */
async function chooseFileToRestore(
  { store }: ApplyTools,
  { onDisk, stored, desired }: ApplyJob,
): Promise<string | null> {
  if (desired.owned === "markers") return onDisk;
  if (onDisk !== null && stored.loaded?.checksum === checksumOf(onDisk)) return onDisk;
  return (await store.loadLastGood()) ?? onDisk;
}
