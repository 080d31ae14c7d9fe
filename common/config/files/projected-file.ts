/** Files in ConfigMap, Secret and projected volumes. The kubelet writes each version to a new folder and links `..data` to it. */
import { lstatSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";

import { ClusterduckError, tryOr } from "../../errors.js";

/** When the kubelet wrote the file, in Unix milliseconds. Null for a missing or ordinary file. */
export function projectionTimeOf(path: string): number | null {
  const read = (): number | null => {
    const real = realpathSync(path);
    for (let folder = dirname(real); folder !== dirname(folder); folder = dirname(folder)) {
      if (!basename(folder).startsWith("..")) continue;
      const link = lstatSync(join(dirname(folder), "..data"), { throwIfNoEntry: false });
      if (link?.isSymbolicLink() === true) return statSync(real).mtimeMs;
    }
    return null;
  };
  // A swap may remove the folder during the first attempt.
  return tryOr(read, null) ?? tryOr(read, null);
}

/** An empty file is valid, but usually comes from a broken template. @throws ClusterduckError CONFIG_INVALID */
export function assertHasSettings(text: string, path: string): void {
  if (text.split("\n").some((line) => !/^(#|(---|\{\}|null)?$)/.test(line.trim()))) return;
  throw new ClusterduckError("CONFIG_INVALID", `${path}: the file is empty`, { hint: "Restore its content" });
}
