import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** The package's root directory, whether the code runs from the sources or from the bundle. */
export function packageRoot(): string {
  return join(fileURLToPath(new URL(".", import.meta.url)), "..");
}
