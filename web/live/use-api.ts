import { useEffect, useRef, useState } from "preact/hooks";

import { ApiError, apiErrorText, apiGet } from "./api.js";
import { startPolling } from "./polling.js";
import type { Polling } from "./polling.js";

export type Loaded<Body> = {
  /** Null until the first response. After a change of the path, the previous response stays until the next arrives. */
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
};

/** Keeps the response of a REST path up to date. A null path loads nothing. */
export function useApi<Body>(path: string | null, { on = [], everyMs }: Refresh = {}): Loaded<Body> {
  const [loaded, setLoaded] = useState<Loaded<Body>>({ data: null, problem: "" });
  const polling = useRef<Polling | null>(null);
  // This effect comes first, so that it finds no polling on the first render and requests nothing twice.
  useEffect(() => polling.current?.refresh(), on);
  useEffect(() => {
    if (path === null) return setLoaded({ data: null, problem: "" });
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
  }, [path, everyMs]);
  return loaded;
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
