import { ApiError, apiErrorText, apiGet } from "./api.js";
import type { NodeJson, UiSession, StatusJson } from "./model.js";
import * as store from "./store.js";

/*
 * Browsers allow six HTTP/1.1 connections per host, so one event stream per tab would soon block all requests. The tab
 * that holds this lock streams and broadcasts to the others. When it closes, the next tab resumes.
 */

const LOCK = "clusterduck-stream";
const KINDS = ["change", "status", "beat"] as const;
/**
 * An event of the stream, or a request of another tab. "beat" is a heartbeat. "session" asks to check who is signed in,
 * and "reset" to load the full state.
 */
type Message = { readonly kind: (typeof KINDS)[number] | "session" | "reset"; readonly data?: string };

const RETRY_MS = 1_000;

/** Keeps the store in sync with the coordinator for as long as the page is open. */
export async function syncStore(): Promise<void> {
  const otherTabs = new BroadcastChannel(LOCK);
  // A message that arrives during a load may be newer than its result, so it is applied afterwards.
  let loading = loadFullState();
  otherTabs.onmessage = ({ data: message }: MessageEvent<Message>) => {
    if (message.kind === "reset") loading = loading.then(loadFullState);
    else void loading.then(() => handleMessage(message));
  };
  await loading;
  // This tab may have signed in or out. The stream must have the same permissions as the tabs that it feeds.
  otherTabs.postMessage({ kind: "session" } satisfies Message);
  await navigator.locks.request(LOCK, async () => {
    await loading;
    for (;;) {
      await streamEvents((message) => {
        handleMessage(message);
        otherTabs.postMessage(message);
      });
      otherTabs.postMessage({ kind: "reset" } satisfies Message);
      await loadFullState();
    }
  });
}

/** Loads the full state, retrying until it succeeds. */
async function loadFullState(): Promise<void> {
  for (;;) {
    try {
      const [status, nodes, session] = await Promise.all([
        apiGet<StatusJson>("status"),
        apiGet<readonly NodeJson[]>("nodes"),
        apiGet<UiSession>("session"),
      ]);
      store.resetStore({ status, nodes });
      store.session.value = session;
      store.needsSignIn.value = false;
      store.loadProblem.value = "";
      return;
    } catch (thrown) {
      store.loadProblem.value = apiErrorText(thrown);
      // Only a successful load clears this, so that another error cannot hide the sign-in form mid-typing.
      if (thrown instanceof ApiError && thrown.status === 401) store.needsSignIn.value = true;
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}

/** Streams events until the coordinator cannot resume the stream. The caller must then reload the full state. */
function streamEvents(onMessage: (message: Message) => void): Promise<void> {
  const source = new EventSource(`/api/v1/events?since=${store.appliedIndex.value}`);
  for (const kind of KINDS)
    source.addEventListener(kind, ({ data }: MessageEvent<string>) => onMessage({ kind, data }));
  let hasOpened = false;
  source.onopen = () => {
    // The stream may have closed because the session ended.
    if (hasOpened) onMessage({ kind: "session" });
    hasOpened = true;
  };
  return new Promise((resolve) => {
    // EventSource reconnects by itself from the last index. Only an error response closes it for good.
    source.onerror = () => {
      if (source.readyState !== EventSource.CLOSED) return;
      setTimeout(resolve, RETRY_MS);
    };
  });
}

function handleMessage({ kind, data = "" }: Message): void {
  if (kind === "change") store.applyUpdate(JSON.parse(data) as store.StoreUpdate);
  else if (kind === "status") store.status.value = JSON.parse(data) as StatusJson;
  else if (kind === "session") void reloadIfSessionChanged();
  else if (kind === "beat") onHeartbeat(JSON.parse(data) as { readonly at: string; readonly index: number });
}

/** Discards the previous user's data and dialogs. If the request fails, so does the stream, which starts a full load. */
async function reloadIfSessionChanged(): Promise<void> {
  const session = await apiGet<UiSession>("session").catch(() => store.session.value);
  if (JSON.stringify(session) !== JSON.stringify(store.session.value)) location.reload();
}

/** A lagging coordinator catches up. One whose index stays below ours was restored from an older snapshot. */
const LAGGING_BEATS_MAX = 5;
let laggingBeats = 0;

function onHeartbeat({ at, index }: { readonly at: string; readonly index: number }): void {
  laggingBeats = index < store.appliedIndex.value ? laggingBeats + 1 : 0;
  if (laggingBeats > LAGGING_BEATS_MAX) location.reload();
  else store.recordHeartbeat(at);
}
