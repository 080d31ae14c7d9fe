import { createHash } from "node:crypto";
import { stat } from "node:fs/promises";

import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { generationOf, withMarker } from "../../../common/model/generation.js";
import { counted } from "../../../common/text/plural.js";
import { withAnySignal } from "../../../common/async/any-signal.js";
import {
  failedResult,
  NEW_FILE_MODE,
  adoptedOf,
  appliedResult,
  storeLoaded,
  type ApplyJob,
  type ApplyTools,
  type AttemptResult,
} from "./apply-job.js";
import { probeNewBinds } from "./health/bind-probe.js";
import { checksumOf, toDesiredFile } from "./desired-file.js";
import { isRunningStructure, parseDiskState } from "./disk/disk-state.js";
import { canQuery } from "./driver.js";
import type { RuntimeStatus, SocketOutage, Validation } from "./driver.js";
import { pathsOf } from "./disk/managed-files.js";
import { awaitRateLimit, reloadAndVerify } from "./reload.js";
import { isForeignFile, keepOriginals } from "./takeover.js";

/** Well above the validation time of the largest known file (10,000 servers: 1.1 s). */
const SLOW_VALIDATION_MS = 5_000;
const NEWER_POLL_MS = 50;

/** Runs one update: runtime API, then the file, then a reload if needed. @throws ClusterduckError DISK_FAILED. */
export async function updateProxy(tools: ApplyTools, job: ApplyJob): Promise<AttemptResult> {
  const { proxy, target, store } = tools;
  const { bundle, stored, onDisk, desired } = job;
  const disk = onDisk === null ? null : parseDiskState(onDisk, desired.owned, stored, proxy);
  // The servers of a hand-written file must keep their traffic, because the proxy may yet reject the new file.
  const before = desired.owned === "all" && isForeignFile(onDisk, proxy) ? [] : (disk?.servers ?? []);

  const status = await proxy.link.reconcile(desired.parsed.servers, before);
  const isCurrent =
    isRunningStructure(desired.parsed.structure, status, stored, disk) && bundle.mustReload !== true;
  const isFileCurrent = onDisk === desired.text;
  const hasLoaded = stored.loaded?.checksum === desired.checksum && bundle.mustReload !== true;
  if (isFileCurrent && (isCurrent || (!canQuery(status) && (hasLoaded || target.reload.kind === "none")))) {
    const usedRuntimeApi = status.kind === "known" && status.commands > 0;
    await storeLoaded(tools, job, stored.validated, status);
    return appliedResult(bundle, usedRuntimeApi ? "runtime" : "unchanged", status, isCurrent, []);
  }
  const outage = (await proxy.processes?.outageOf(status, stored.loaded?.master ?? null)) ?? null;
  if (isFileCurrent && hasLoaded && outage !== null) {
    const result = await skipReloadIfLoaded(tools, job, status, outage);
    if (result !== null) return result;
  }

  let warnings: readonly string[] = [];
  let validated = stored.validated;
  if (!isFileCurrent) {
    const written = await writeIfValid(tools, job, isCurrent);
    if (written.kind === "refused")
      return failedResult("refused", disk?.generation ?? "", written.problem, runtimeOnlyWarning(status));
    ({ warnings, validated } = written);
  } else if (bundle.mustReload === true) {
    // The validator names the cause, such as a bad certificate. A failed reload shows only after a timeout.
    const validation = await proxy.certificates?.validate(job.signal);
    if (validation?.kind === "invalid") return failedResult("refused", bundle.generation, validation.problem);
  }
  if (isCurrent) {
    await Promise.all([storeLoaded(tools, job, validated, status), store.saveLastGood(desired.text)]);
    return appliedResult(bundle, "runtime", status, true, warnings);
  }
  const turn = await awaitRateLimit(tools, job);
  if (turn === "skipped") {
    const problem = "The reload was skipped because a newer update arrived or clusterduck is stopping";
    return { ...failedResult("refused", bundle.generation, problem, warnings), isUnfinished: true };
  }
  // Otherwise a server that failed or recovered during the wait would have to wait for the next reload.
  // The second pass is already allowed to reload, so it does not come here again.
  const refreshed =
    turn === "waited" && desired.owned === "all" ? proxy.withLocalChecks?.(desired.text) : undefined;
  if (refreshed !== undefined && refreshed !== desired.text) {
    const written = { ...job, stored: await store.load(), onDisk: desired.text };
    return updateProxy(tools, { ...written, desired: toDesiredFile(refreshed, "all", null, proxy) });
  }
  return reloadAndVerify(tools, job, { validated, warnings, status, before, outage });
}

/** Avoids a second reload of an already loaded file during a socket outage. Null if the proxy may have exited since. */
async function skipReloadIfLoaded(
  tools: ApplyTools,
  job: ApplyJob,
  status: RuntimeStatus,
  outage: SocketOutage,
): Promise<AttemptResult | null> {
  const { bundle, stored } = job;
  const unchanged = appliedResult(bundle, "unchanged", status, false, []);
  if (outage.master !== null) {
    await storeLoaded(tools, job, stored.validated, status, outage);
    return { ...unchanged, warnings: [outage.warning] };
  }
  const isUnverified = stored.loaded?.worker === null && stored.loaded.master === null;
  if (!isUnverified || tools.target.reload.kind !== "command") return null;
  await storeLoaded(tools, job, stored.validated, status, outage);
  return { ...unchanged, error: outage.unverifiedError };
}

type WriteResult =
  | { readonly kind: "written"; readonly warnings: readonly string[]; readonly validated: string }
  | { readonly kind: "refused"; readonly problem: string };

/** Validates the new file and, if it is valid, replaces the old one. */
async function writeIfValid(tools: ApplyTools, job: ApplyJob, isCurrent: boolean): Promise<WriteResult> {
  const { target, files, store } = tools;
  const { desired, stored, bundle, onDisk } = job;
  const key = await validationKey(desired.parsed.structure, target);
  const staged = await files.stage(desired.text, tools.proxy.newFileMode ?? NEW_FILE_MODE);
  const warnings = [...staged.warnings];
  try {
    // Weights and `disabled` flags are generated from typed values, so each structure is validated only once.
    if (key !== stored.validated) {
      const [validation, bindProblem] = await Promise.all([
        validate(tools, job, staged.temporaryPath),
        isCurrent || desired.owned === "markers" ? null : probeNewPorts(tools, desired.text, onDisk),
      ]);
      const problem = validation.kind === "invalid" ? validation.problem : bindProblem;
      if (problem !== null) {
        await staged.discard();
        return { kind: "refused", problem };
      }
      if (validation.kind === "valid") warnings.push(...validation.warnings);
    }
    if (job.signal.aborted) {
      await staged.discard();
      return { kind: "refused", problem: `Applying generation ${bundle.generation} was cancelled` };
    }
    await keepOriginals(tools, job);
    await store.save({
      ...stored,
      written: [...pathsOf(target)],
      fencing: bundle.fencing,
      validated: key,
      adopted: adoptedOf(job),
    });
  } catch (thrown) {
    await staged.discard();
    throw thrown;
  }
  await staged.commit();
  return { kind: "written", warnings, validated: key };
}

/** Runs the validator. Aborts a slow one if a newer update is waiting, so that its runtime API changes proceed. */
async function validate(
  { target, proxy, clock, hasNewer }: ApplyTools,
  { signal, bundle }: ApplyJob,
  temporaryPath: string,
): Promise<Validation> {
  const finished = new AbortController();
  const superseded = new AbortController();
  const watch = async (): Promise<void> => {
    await clock.sleep(SLOW_VALIDATION_MS, finished.signal);
    while (!finished.signal.aborted && !hasNewer()) await clock.sleep(NEWER_POLL_MS, finished.signal);
    if (!finished.signal.aborted) superseded.abort();
  };
  const watching = watch();
  const validation = await withAnySignal([signal, superseded.signal], (either) =>
    proxy.validate(temporaryPath, either),
  );
  finished.abort();
  await watching;
  if (!superseded.signal.aborted || validation.kind === "valid") return validation;
  const seconds = SLOW_VALIDATION_MS / 1_000;
  const problem = `Validation of generation ${bundle.generation} with "${target.program}" was stopped after more than ${seconds} s because a newer update was waiting; check why that program is slow`;
  return { kind: "invalid", problem };
}

async function probeNewPorts(
  { store, proxy }: ApplyTools,
  text: string,
  onDisk: string | null,
): Promise<string | null> {
  const lastGood = await store.loadLastGood();
  // Skip the probe for the very first file. The proxy may replace the program that holds the port, and the operator
  // stops that program only once the file exists.
  if (onDisk === null && lastGood === null) return null;
  // The ports of the last good file belong to the proxy, even if the file has been deleted since.
  return probeNewBinds(proxy.endpoints(text), proxy.endpoints(`${onDisk ?? ""}\n${lastGood ?? ""}`));
}

/** The cache key of a successful validation. It changes whenever the validator has to run again. */
async function validationKey(structure: string, { program, extraFiles }: ProxyTargetConfig): Promise<string> {
  const hash = createHash("sha256").update(`${structure}\n${program}\n`);
  for (const file of extraFiles) {
    const stats = await stat(file).catch(() => null);
    hash.update(`${file} ${stats?.ino} ${stats?.size} ${stats?.mtimeMs}\n`);
  }
  return hash.digest("hex");
}

function runtimeOnlyWarning(status: RuntimeStatus): readonly string[] {
  if (status.kind === "unknown" || status.commands === 0) return [];
  return [
    `The file was not changed; ${counted(status.commands, "server change")} went to the running proxy through the runtime API`,
  ];
}

/**
 * The fallback after the proxy has rejected a file: puts the wanted servers into the last file that it accepted, so that
 * one wrong option does not block failover. The rejection in `result` remains the error.
 */
export async function updateServersOnly(
  tools: ApplyTools,
  job: ApplyJob,
  result: AttemptResult,
): Promise<AttemptResult> {
  const { files, store, proxy } = tools;
  const { withServers } = proxy;
  // Marker blocks contain only servers, so they have no fallback. A newer update would supersede this one anyway.
  if (withServers === null || job.desired.owned === "markers") return result;
  if (job.signal.aborted || tools.hasNewer() || proxy.canRetry?.() === true) return result;

  const [stored, onDisk] = await Promise.all([store.load(), files.read(job.stored.files)]);
  const isLoaded = onDisk !== null && stored.loaded?.checksum === checksumOf(onDisk);
  // A proxy that started after we wrote its first file has no recorded reload, but that file passed validation.
  const firstFile = stored.validated === "" ? null : onDisk;
  const lastGood = isLoaded ? onDisk : ((await store.loadLastGood()) ?? firstFile);
  if (lastGood === null || isForeignFile(lastGood, proxy)) return result;
  const unmarked = withServers(lastGood, job.desired.text);
  const generation = generationOf(proxy.asRendered(unmarked));
  const serverUpdate = await updateProxy(tools, {
    ...job,
    bundle: { ...job.bundle, generation, mustReload: false },
    stored,
    onDisk,
    desired: toDesiredFile(withMarker(unmarked, generation), "all", null, proxy),
  });
  if (serverUpdate.error !== "") {
    const error = `${result.error}; updating the servers in the last working configuration also failed: ${serverUpdate.error}`;
    return serverUpdate.error === result.error ? result : { ...result, error };
  }
  return {
    ...result,
    appliedGeneration: serverUpdate.appliedGeneration,
    error: `${result.error}; until this is fixed, the proxy keeps its last working configuration and only its servers are updated`,
    warnings: serverUpdate.warnings,
  };
}
