import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";

import type { Applier, ApplierOptions } from "../applier.js";
import { createFileApplier } from "../file/applier.js";
import type { Endpoint } from "../file/driver.js";
import { validateTimeoutOf } from "../file/user-command.js";
import { createEnvoyValidator } from "./validate.js";
import { createFileXds } from "./file-xds.js";
import { xdsFolderOf, withEndpoints } from "./xds-files.js";

/** Applier for file-based xDS. A "reload" splits `rendered.json` into the files that Envoy watches. */
export function createEnvoyApplier(options: ApplierOptions): Applier {
  const { target, balancer } = options;
  const folder = xdsFolderOf(target.path);
  const rendered = join(folder, "rendered.json");
  const applier = createFileApplier(
    {
      kind: "envoy",
      ...createFileXds({ path: target.path, balancer, rendered, clock: options.clock }),
      isWatchingFiles: true,
      // Only the bootstrap file can be the user's, and the reload copies it.
      isGenerated: () => true,
      read: (text) => ({ servers: [], structure: createHash("sha256").update(text).digest("hex") }),
      forHost: (text) => text,
      asRendered: (text) => text,
      withServers: withEndpoints,
      validate: createEnvoyValidator(target.program, validateTimeoutOf(target), rendered),
      certificates: {
        filesOf: (text) =>
          [...text.matchAll(/"filename": ?("(?:\\.|[^"\\])*")/g)].map(
            ([, file = ""]) => JSON.parse(file) as string,
          ),
        validate: (signal) =>
          createEnvoyValidator(target.program, validateTimeoutOf(target))(rendered, signal),
      },
      endpoints: listenerEndpointsOf,
      // Envoy's counters are not reset by an update, so they cannot show the effect of one.
      traffic: null,
    },
    // An xDS update is not disruptive, so reloads need no rate limit.
    { ...options, target: { ...target, path: rendered, reloadEveryMs: 0 } },
  );
  return {
    ...applier,
    apply: async (bundle, signal) => {
      // If this fails, writing the file fails too and reports the reason.
      await mkdir(folder, { recursive: true }).catch(() => undefined);
      const outcome = await applier.apply(bundle, signal);
      return outcome.method === "reload" ? { ...outcome, method: "runtime" } : outcome;
    },
  };
}

/** Extracts the listen addresses from the listener names: CLUSTER@HOST:PORT or FRONTEND@routes@HOST:PORT. */
export function listenerEndpointsOf(text: string): readonly Endpoint[] {
  return [...text.matchAll(/"name": "[^"/]+@([^"/@]+):(\d+)"/g)].map(([, host = "", port]) => ({
    host,
    port: Number(port),
  }));
}
