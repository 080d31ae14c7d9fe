import { useEffect, useRef, useState } from "preact/hooks";

import { ApiError, apiErrorText, apiGet } from "./api.js";
import { startPolling } from "./polling.js";
import type { Polling } from "./polling.js";

export type Loaded<Body> = {
  /** Null until the first response. After a change of the path, it stays until the next, unless the `subject` changes. */
  readonly data: Body | null;
  /** Why the last request failed, or empty. */
  readonly problem: string;
  /** The HTTP status of the last response, if it was an error. */
  readonly errorStatus?: number | undefined;
};

type Refresh = {
  /** Loads again whenever one of these values changes, such as `appliedIndex.value`. */
  readonly on?: readonly unknown[];
  /** Also loads again at this interval. */
  readonly everyMs?: number;
  /** The part of the path that the page names, such as the period. A response for another subject is never returned. */
  readonly subject?: string;
};

const NOT_LOADED: Loaded<never> = { data: null, problem: "" };

/** Keeps the response of a REST path up to date. A null path loads nothing. */
export function useApi<Body>(
  path: string | null,
  { on = [], everyMs, subject = "" }: Refresh = {},
): Loaded<Body> {
  const [latest, setLatest] = useState<{ subject: string; loaded: Loaded<Body> }>({
    subject,
    loaded: NOT_LOADED,
  });
  const polling = useRef<Polling | null>(null);
  // This effect comes first, so that it finds no polling on the first render and requests nothing twice.
  useEffect(() => polling.current?.refresh(), on);
  useEffect(() => {
    const setLoaded = (loaded: Loaded<Body>): void => setLatest({ subject, loaded });
    if (path === null) return setLoaded(NOT_LOADED);
    let data: Body | null = null;
    const started = startPolling({
      load: () => apiGet<Body>(path),
      onData: (body) => setLoaded({ data: (data = body), problem: "" }),
      onError: (thrown) =>
        setLoaded({
          data,
          problem: apiErrorText(thrown),
          errorStatus: thrown instanceof ApiError ? thrown.status : undefined,
        }),
      isPaused: () => document.hidden,
      everyMs,
    });
    polling.current = started;
    document.addEventListener("visibilitychange", started.refresh);
    return () => {
      document.removeEventListener("visibilitychange", started.refresh);
      started.stop();
    };
  }, [path, everyMs, subject]);
  return latest.subject === subject ? latest.loaded : NOT_LOADED;
}

/** A REST path with a query string. Empty values are left out, and a list repeats its parameter. */
export function apiPath(
  path: string,
  parameters: Readonly<Record<string, string | number | boolean | readonly string[]>>,
): string {
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    [value].flat().flatMap((each) => (each === "" ? [] : [[name, String(each)]])),
  );
  return pairs.length === 0 ? path : `${path}?${new URLSearchParams(pairs).toString()}`;
}
