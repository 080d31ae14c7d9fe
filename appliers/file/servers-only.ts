import { generationOf, withMarker } from "../../common/model/generation.js";
import type { Change, ChangeTools, Result } from "./change-parts.js";
import { changeProxy } from "./change.js";
import { checksumOf, composed } from "./desired.js";

/**
 * The fallback after the proxy has rejected a file: puts the wanted servers into the last file that it accepted, so that
 * one wrong option does not block failover. The rejection in `result` remains the error.
 */
export async function updateServersOnly(tools: ChangeTools, change: Change, result: Result): Promise<Result> {
  const { files, store, proxy } = tools;
  const { withServers } = proxy;
  // Lines within a user's file have no other structure to go into, and a newer change brings newer servers.
  if (withServers === null || change.desired.owned === "markers") return result;
  if (change.signal.aborted || tools.hasNewer() || proxy.mayGoFurther?.() === true) return result;

  const [memory, onDisk] = await Promise.all([store.load(), files.read(change.memory.files)]);
  const isLoaded = onDisk !== null && memory.loaded?.checksum === checksumOf(onDisk);
  // A proxy that started after we wrote its first file has no recorded reload, but that file passed validation.
  const firstFile = memory.validated === "" ? null : onDisk;
  const good = isLoaded ? onDisk : ((await store.loadLastGood()) ?? firstFile);
  if (good === null) return result;
  const unmarked = withServers(good, change.desired.text);
  const generation = generationOf(proxy.asRendered(unmarked));
  const servers = await changeProxy(tools, {
    ...change,
    bundle: { ...change.bundle, generation, mustReload: false },
    memory,
    onDisk,
    desired: composed(withMarker(unmarked, generation), "all", null, proxy),
  });
  if (servers.error !== "") {
    const error = `${result.error}; updating the servers in the last working configuration also failed: ${servers.error}`;
    return servers.error === result.error ? result : { ...result, error };
  }
  return {
    ...result,
    appliedGeneration: servers.appliedGeneration,
    error: `${result.error}; until this is fixed, the proxy keeps its last working configuration and only its servers are updated`,
    warnings: servers.warnings,
  };
}
