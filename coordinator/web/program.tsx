import { render } from "preact";

import { App } from "./app.js";
import { syncStore } from "./live/event-stream.js";
import { advanceClock } from "./live/store.js";
import { bindShortcuts } from "./components/shortcuts.js";
import { startRouter } from "./router.js";
import { signInFromUrl } from "./sign-in.js";

const root = document.getElementById("page");
if (root === null) throw new Error("index.html has no #page");

await signInFromUrl();
startRouter();
bindShortcuts();
setInterval(advanceClock, 1_000);
// Entry point of the web UI. The first requests run while the page renders for the first time.
const syncing = syncStore();
render(<App />, root);
await syncing;
