import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";

import type { Applier, ApplierOptions } from "../applier.js";
import { createFileApplier } from "../file/applier.js";
import type { Endpoint } from "../file/driver.js";
import { validateTimeoutOf } from "../file/user-command.js";
import { createCheck } from "./check.js";
import { createHandOver } from "./hand-over.js";
import { folderOf, withNodes } from "./parts.js";

/**
 * Applies bundles to one Envoy that reads files instead of asking a coordinator. The file that is kept here is the rendering as
 * it came; to "reload" is to move its parts to where Envoy watches for them.
 */
export function createEnvoyApplier(options: ApplierOptions): Applier {
  const { target, balancer } = options;
  const folder = folderOf(target.path);
  const rendered = join(folder, "rendered.json");
  const applier = createFileApplier(
    {
      kind: "envoy",
      ...createHandOver({ path: target.path, balancer, rendered }),
      read: (text) => ({ servers: [], structure: createHash("sha256").update(text).digest("hex") }),
      forHost: (text) => text,
      asRendered: (text) => text,
      withServers: withNodes,
      validate: createCheck(target.program, validateTimeoutOf(target)),
      endpoints: endpointsOf,
      // It counts from its start on, whatever it has taken since: that says nothing of a change.
      traffic: null,
    },
    // Nothing is lost when Envoy takes a file, so that there is nothing to save up.
    { ...options, target: { ...target, path: rendered, reloadEveryMs: 0 } },
  );
  return {
    apply: async (bundle, signal) => {
      // Where that fails the file cannot be written either, and says why.
      await mkdir(folder, { recursive: true }).catch(() => undefined);
      const outcome = await applier.apply(bundle, signal);
      return outcome.method === "reload" ? { ...outcome, method: "runtime" } : outcome;
    },
    observe: () => applier.observe(),
    health: () => applier.health(),
  };
}

/** Listeners are called CLUSTER@HOST:PORT. */
function endpointsOf(text: string): readonly Endpoint[] {
  return [...text.matchAll(/"name": "[^"@]+@([^"/]+):(\d+)"/g)].map(([, host = "", port]) => ({
    host,
    port: Number(port),
  }));
}
