import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

/** The path where scripts/prepare.mjs installs Valkey. */
const CACHED = fileURLToPath(new URL("../../node_modules/.cache/valkey/bin/valkey-server", import.meta.url));

/** The server program of Valkey 9, and the `skip` option for tests that need it. */
export function findValkey(): { readonly program: string; readonly skip: string | false } {
  const program = [CACHED, "valkey-server"].find((candidate) =>
    / v=9\./.test(String(spawnSync(candidate, ["--version"]).stdout)),
  );
  if (program !== undefined) return { program, skip: false };
  return {
    program: "valkey-server",
    skip: "Valkey 9 is not installed: put micromamba on the PATH and run npm test",
  };
}
