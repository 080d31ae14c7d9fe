/**
 * Works around a bug in `npm install --global GIT_URL` (https://github.com/npm/cli/issues/9406).
 *
 * npm clones the repository into a temporary folder and runs a second `npm install` there to fetch the build tools. That
 * command inherits `--global`, so it replaces the package's destination with a link to the clone. The first npm then
 * unpacks the package through that link, deletes the clone and exits with 0.
 */
import { existsSync, mkdirSync, realpathSync, unlinkSync } from "node:fs";
import { join } from "node:path";

/**
 * Turns the destination back into the empty folder that the first npm expects.
 * @param {string} clone
 */
export function removeLinkToTemporaryClone(clone) {
  const {
    _PACOTE_NO_PREPARE_: gitUrls,
    npm_config_global_prefix: prefix,
    npm_package_name: name,
  } = process.env;
  // Only the second npm has this variable. A link made by `npm link` or `npm install --global .` is intended.
  if (gitUrls === undefined || prefix === undefined || name === undefined) return;
  const destination = join(prefix, "lib", "node_modules", name);
  if (!existsSync(destination) || realpathSync(destination) !== realpathSync(clone)) return;
  unlinkSync(destination);
  mkdirSync(destination);
}
