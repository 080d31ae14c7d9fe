/** The browser's location as signals: the current page, its query parameters, and the period that charts show. */
import { computed, signal } from "@preact/signals";

import { clusterNames, liveClockMs, status } from "./live/store.js";
import { PERIODS, periodForHistory } from "./periods.js";
import type { Period } from "./periods.js";
import { fixedPagePath, readRoute } from "./route.js";
import type { FixedPage } from "./route.js";

const pathname = signal("/");
const search = signal("");

export const route = computed(() => readRoute({ pathname: pathname.value, search: search.value }, isCluster));
const chosenPeriod = computed(() => PERIODS.find((each) => each === queryParameter("period")));
export const defaultPeriod = computed<Period>(() => {
  const since = status.value?.historySince ?? null;
  return periodForHistory(since === null ? 0 : liveClockMs.value - Date.parse(since));
});
export const period = computed<Period>(() => chosenPeriod.value ?? defaultPeriod.value);

function isCluster(name: string): boolean {
  return clusterNames.value.has(name);
}

/** The path of a page of the main menu. */
export function pagePath(page: FixedPage, parameters: Readonly<Record<string, string>> = {}): string {
  return fixedPagePath(page, parameters, isCluster);
}

/** A parameter of the current URL, or empty. A component that reads it renders again when it changes. */
export function queryParameter(name: string): string {
  return new URLSearchParams(search.value).get(name) ?? "";
}

/** The current URL with another value of a parameter. An empty value removes the parameter. */
export function urlWith(name: string, value: string): URL {
  const url = new URL(location.href);
  if (value === "") url.searchParams.delete(name);
  else url.searchParams.set(name, value);
  return url;
}

/** Stores a filter or a selection in the URL, without a new history entry. */
export function setQueryParameter(name: string, value: string): void {
  const url = urlWith(name, value);
  search.value = url.search;
  history.replaceState(null, "", url);
}

export function setPeriod(chosen: Period): void {
  setQueryParameter("period", chosen === defaultPeriod.value ? "" : chosen);
}

/** Opens a page of the web UI, and keeps the chosen period. */
export function navigate(path: string): void {
  const url = new URL(path, location.href);
  if (chosenPeriod.value !== undefined && !url.searchParams.has("period"))
    url.searchParams.set("period", chosenPeriod.value);
  const isSamePage = url.pathname === location.pathname;
  history.pushState(null, "", url);
  readLocation();
  if (!isSamePage) scrollTo(0, 0);
}

function readLocation(): void {
  pathname.value = location.pathname;
  search.value = location.search;
}

/** Handles clicks on internal links and the back button without reloading the page. */
export function startRouter(): void {
  readLocation();
  addEventListener("popstate", readLocation);
  document.addEventListener("click", (event) => {
    const link = event.target instanceof Element ? event.target.closest("a") : null;
    // `link.href` is not a string if the link is part of an SVG image.
    const href = link?.getAttribute("href") ?? "";
    const isPlain = event.button === 0 && !(event.metaKey || event.ctrlKey || event.shiftKey || event.altKey);
    if (!isPlain || !/^\/(?!\/|api\/)/.test(href)) return;
    event.preventDefault();
    navigate(href);
  });
}
