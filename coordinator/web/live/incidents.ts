import { computed, signal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import type { IncidentJson } from "./model.js";
import { appliedIndex } from "./store.js";
import { useApi } from "./use-api.js";
import type { Loaded } from "./use-api.js";

/** Newest first. */
export const incidents = signal<Loaded<readonly IncidentJson[]>>({ data: null, problem: "" });
export const currentIncidents = computed(() =>
  (incidents.value.data ?? []).filter(({ state }) => state === "open"),
);

/** Keeps `incidents` up to date. Render it once. */
export function IncidentLoader(): null {
  // An incident can change without an event, so it is also polled.
  const loaded = useApi<readonly IncidentJson[]>("incidents", { on: [appliedIndex.value], everyMs: 10_000 });
  useEffect(() => void (incidents.value = loaded), [loaded]);
  return null;
}
