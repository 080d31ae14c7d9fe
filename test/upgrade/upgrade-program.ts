/**
 * Upgrades a running deployment from older programs to this checkout. Exits with 1 if a client or an operator would notice.
 * Usage: npm run upgrade-test [-- COMMIT | BUILT_CHECKOUT]
 */
import { messageOf } from "../../common/errors.js";
import { installPrograms } from "../../scripts/programs/install.mjs";
import { oldCheckout } from "./old-checkout.js";
import { rollingUpgrade } from "./rolling-upgrade.js";

/** The last release. */
const DEFAULT_SOURCE = "95cf17f6";

const cleanups: (() => unknown)[] = [];
const context = { after: (cleanup?: unknown) => void cleanups.push(cleanup as () => unknown) };

async function exit(code: number): Promise<never> {
  for (const cleanup of cleanups.splice(0)) await cleanup();
  process.exit(code);
}

// HAProxy has its own process group, so Ctrl-C does not reach it.
const interrupted = new Promise<never>((_resolve, reject) => {
  for (const signal of ["SIGINT", "SIGTERM"])
    process.on(signal, () => reject(new Error(`received ${signal}`)));
  process.on("uncaughtException", reject);
});
try {
  await installPrograms(["redis-server", "haproxy"]);
  await Promise.race([
    interrupted,
    oldCheckout(context, process.argv[2] ?? DEFAULT_SOURCE).then((old) => rollingUpgrade(context, old)),
  ]);
} catch (thrown) {
  process.stderr.write(`failed: ${messageOf(thrown)}\n`);
  process.stderr.write("To keep the programs' logs, set DUCK_TESTS_LOGS to a folder.\n");
  await exit(1);
}
await exit(0);
