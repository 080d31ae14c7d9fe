import { effectsIndex, status } from "../../live/store.js";
import { apiPath, useApi } from "../../live/use-api.js";
import type { Loaded } from "../../live/use-api.js";

/** The event stream reports only the end of a run, so its start and its retries are polled. */
const REFRESH_MS = 5_000;

/** Keeps a list of triggers or runs up to date. `manualRuns` counts the runs that the user has started on this page. */
export function useRunData<Body>(
  path: string,
  parameters: Readonly<Record<string, string | number>>,
  manualRuns: number,
): Loaded<Body> {
  return useApi<Body>(apiPath(path, parameters), {
    on: [effectsIndex.value, status.value?.configRevision, manualRuns],
    everyMs: REFRESH_MS,
    subject: `${parameters["cluster"]}/${parameters["trigger"]}`,
  });
}
