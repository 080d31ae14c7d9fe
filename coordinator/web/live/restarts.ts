import { useState } from "preact/hooks";

import type { RestartJson } from "./model.js";
import { appliedIndex } from "./store.js";
import { apiPath, useApi } from "./use-api.js";

/** What a node waits for, such as its open connections, changes without an event. */
const PROGRESS_REFRESH_MS = 2_000;

export function isUnfinishedRestart({ status }: RestartJson): boolean {
  return status !== "completed" && status !== "cancelled";
}

/** The rolling restarts of a cluster, or of all clusters, newest first. */
export function useRestarts(cluster = ""): readonly RestartJson[] {
  const [isActive, setActive] = useState(false);
  const { data } = useApi<readonly RestartJson[]>(apiPath("restarts", { cluster }), {
    on: [appliedIndex.value],
    ...(isActive ? { everyMs: PROGRESS_REFRESH_MS } : {}),
  });
  if (data !== null && data.some(isUnfinishedRestart) !== isActive) setActive(!isActive);
  return data ?? [];
}
