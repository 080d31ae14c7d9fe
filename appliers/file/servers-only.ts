import { generationOf, withMarker } from "../../common/model/generation.js";
import type { ApplyJob, ApplyTools, AttemptResult } from "./apply-job.js";
import { isForeignFile } from "./takeover.js";
import { updateProxy } from "./update-proxy.js";
import { checksumOf, toDesiredFile } from "./desired-file.js";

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
