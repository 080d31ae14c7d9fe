import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { generationOf, markerOf } from "../../common/model/generation.js";
import { bundleFixture } from "../../test/support/delivery-fixtures.js";
import { proxyTarget } from "../../test/support/haproxy-views.js";
import { managedFiles } from "./managed-files.js";
import type { MemoryStore } from "./memory.js";
import { compose } from "./desired.js";
import { load } from "./load.js";
import type { ProxyDriver, ProxyLink, Sight } from "./driver.js";
import { driverOf } from "../haproxy/applier.js";

const text = "global\n  setenv CD_GEN 0123\n\ndefaults\n  mode http\n";
const generation = generationOf(text);

test("an old worker that still answers after the reload is not taken for the new one", async () => {
  const result = await reloadInto(markerOf(generation));

  assert.deepEqual([result.error, result.method, result.observedGeneration], ["", "reload", generation]);
});

test("only HAProxy gets the hint about -f when it reports another generation after a reload", async () => {
  const haproxy = await reloadInto("other");
  const envoy = await reloadInto("", { kind: "envoy", wrongFileHint: undefined });

  assert.equal(
    haproxy.error,
    'HAProxy reloaded, but did not load this file; check that it was started with "-f /x.cfg". In a container, mount the directory instead of the file',
  );
  assert.equal(envoy.error, "Envoy reloaded, but did not load this file");
});

/** Reloads a proxy whose old worker answers twice before the new one reports `newMarker`. */
async function reloadInto(newMarker: string, overrides: Partial<ProxyDriver> = {}) {
  const bundle = bundleFixture(generation, { files: [{ role: "config", text }] });
  const target = proxyTarget({
    path: "/x.cfg",
    reload: { kind: "command", command: "true", timeoutMs: 5_000 },
  });
  const memory = {
    version: 1 as const,
    path: target.path,
    fencing: { term: 0, index: 0 },
    loaded: null,
    validated: "",
    adopted: null,
    files: [],
  };
  const old = sightOf("1@1", "older");
  const looks = [old, old, sightOf("2@2", newMarker)];
  const workers = ["1@1", "2@2"];
  const link: ProxyLink = {
    look: async () => old,
    bring: async () => looks.shift() ?? old,
    worker: async () => workers.shift() ?? "2@2",
  };
  const proxy = { ...driverOf({ target, clock: systemClock }), link, ...overrides };
  const desired = compose(bundle, null, target.path, memory, proxy);
  assert.equal(desired.kind, "composed");
  const store: MemoryStore = {
    load: async () => memory,
    save: async () => undefined,
    loadLastGood: async () => null,
    saveLastGood: async () => undefined,
  };

  return load(
    {
      target,
      files: managedFiles(target, "/x"),
      store,
      proxy,
      clock: systemClock,
      reloads: { lastMs: null },
      hasNewer: () => false,
      preemption: new AbortController().signal,
    },
    { bundle, memory, onDisk: null, desired, signal: new AbortController().signal },
    { validated: "", warnings: [], sight: old, before: [], outage: null },
  );
}

function sightOf(worker: string, marker: string): Sight {
  return {
    kind: "seen",
    running: { worker, marker, isYoungerThanFile: false },
    isMatched: true,
    difference: "",
    commands: 0,
    note: "",
  };
}
