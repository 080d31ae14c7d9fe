import { ApiError } from "./api.js";

/** A burst of changes causes at most one request in this time. */
const PAUSE_MS = 250;
const RETRY_MS = 3_000;
/** These rarely resolve by themselves, and the audit log records each 403, so the wait doubles with every attempt. */
const REFUSALS = [400, 403, 404, 410];
const REFUSAL_RETRY_MAX_MS = 3_600_000;

export type Polling = { readonly refresh: () => void; readonly stop: () => void };

type PollingOptions<Body> = {
  readonly load: () => Promise<Body>;
  readonly onData: (body: Body) => void;
  readonly onError: (thrown: unknown) => void;
  /** While true, only the first request is sent. Call `refresh` to resume. */
  readonly isPaused: () => boolean;
  readonly everyMs: number | undefined;
};

/** Loads now, on `refresh`, at an interval, and after a failure. One request runs at a time, so responses are in order. */
export function startPolling<Body>(options: PollingOptions<Body>): Polling {
  const { load, onData, onError, isPaused, everyMs } = options;
  let [isBusy, isOutdated, isStopped] = [false, false, false];
  let retryMs = RETRY_MS;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const run = async (): Promise<void> => {
    [isBusy, isOutdated] = [true, false];
    clearTimeout(timer);
    let nextMs = everyMs;
    try {
      const body = await load();
      retryMs = RETRY_MS;
      if (!isStopped) onData(body);
    } catch (thrown) {
      if (!isStopped) onError(thrown);
      const isRefused = thrown instanceof ApiError && REFUSALS.includes(thrown.status);
      nextMs = isRefused ? retryMs : RETRY_MS;
      if (isRefused) retryMs = Math.min(2 * retryMs, REFUSAL_RETRY_MAX_MS);
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    isBusy = false;
    if (isOutdated) refresh();
    else if (nextMs !== undefined && !isStopped) timer = setTimeout(refresh, nextMs);
  };
  const refresh = (): void => {
    isOutdated = true;
    if (!isBusy && !isStopped && !isPaused()) void run();
  };
  void run();
  return {
    refresh,
    stop: () => {
      isStopped = true;
      clearTimeout(timer);
    },
  };
}
