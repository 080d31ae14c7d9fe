/**
 * Installs Debian packages as root. Unlike plain apt-get, it neither enables nor starts their services.
 * Usage: node scripts/apt-install.mjs PACKAGE...
 */
import { installOnSystem } from "./programs/debian-system.mjs";

try {
  if (process.argv.length < 3) throw new Error("name the packages to install");
  await installOnSystem(process.argv.slice(2), new AbortController().signal);
} catch (thrown) {
  process.stderr.write(`error: ${/** @type {Error} */ (thrown).message}\n`);
  process.exit(1);
}
