import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import { generationOf, markerOf } from "../../../common/model/generation.js";
import { bundleFixture } from "../../../test/support/delivery-fixtures.js";
import { proxyTarget } from "../../../test/support/haproxy-views.js";
import { managedFiles } from "./disk/managed-files.js";
import type { ApplierStateStore } from "./applier-state.js";
import { composeFile } from "./desired-file.js";
import { reloadAndVerify } from "./reload.js";
import type { ProxyDriver, ProxyLink, RuntimeStatus } from "./driver.js";
import { haproxyDriver } from "../haproxy/applier.js";

const text = "global\n  setenv CD_GEN 0123\n\ndefaults\n  mode http\n";
const generation = generationOf(text);

test("an old worker that still responds after the reload is not mistaken for the new one", async () => {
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
  const stored = {
    version: 1 as const,
    path: target.path,
    fencing: { term: 0, index: 0 },
    loaded: null,
    validated: "",
    adopted: null,
    files: [],
  };
  const old = statusOf("1@1", "older");
  const statuses = [old, old, statusOf("2@2", newMarker)];
  const workers = ["1@1", "2@2"];
  const link: ProxyLink = {
    inspect: async () => old,
    reconcile: async () => statuses.shift() ?? old,
    worker: async () => workers.shift() ?? "2@2",
  };
  const proxy = { ...haproxyDriver({ target, clock: systemClock }), link, ...overrides };
  const desired = composeFile(bundle, null, target.path, stored, proxy);
  assert.equal(desired.kind, "composed");
  const store: ApplierStateStore = {
    load: async () => stored,
    save: async () => undefined,
    loadLastGood: async () => null,
    saveLastGood: async () => undefined,
  };

  return reloadAndVerify(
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
    { bundle, stored, onDisk: null, desired, signal: new AbortController().signal },
    { validated: "", warnings: [], status: old, before: [], outage: null },
  );
}

function statusOf(worker: string, marker: string): RuntimeStatus {
  return {
    kind: "known",
    running: { worker, marker, isNewerThanFile: false },
    isMatched: true,
    difference: "",
    commands: 0,
    note: "",
  };
}
