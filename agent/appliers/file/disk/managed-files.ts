import type { ProxyTargetConfig } from "../../../../common/config/schema/balancers/proxy-target.js";
import type { RenderedFile } from "../../../../common/model/delivery.js";
import { readOrNull, stageFile } from "./replace-file.js";
import type { StagedFile } from "./replace-file.js";
import { severalFiles } from "./several-files.js";

/** The file of one load balancer, or its several files, which are replaced together and handled as one joined text. */
export interface ManagedFiles {
  /** Reads the named files, or all if `names` is empty. Null if none exists. @throws ClusterduckError DISK_FAILED. */
  read(names: readonly string[]): Promise<string | null>;
  /** Like `stageFile`. Several files are replaced all or nothing. @throws ClusterduckError DISK_FAILED. */
  stage(text: string, modeWhenNew: number): Promise<StagedFile>;
}

/** @param base The path prefix of the journal, which is used to roll back an interrupted replacement. */
export function managedFiles({ path, files }: ProxyTargetConfig, base: string): ManagedFiles {
  if (files !== undefined) return severalFiles(files, base);
  return {
    read: () => readOrNull(path),
    stage: (text, modeWhenNew) => stageFile(path, text, modeWhenNew),
  };
}

export function pathsOf({ path, files }: ProxyTargetConfig): readonly string[] {
  return files === undefined ? [path] : Object.values(files);
}

/** Returns an error if the names of the rendered files do not match the configured paths, and null otherwise. */
export function pathMismatchOf(files: readonly RenderedFile[], target: ProxyTargetConfig): string | null {
  const names = files.flatMap(({ name }) => name ?? []);
  const configured = Object.keys(target.files ?? {});
  if (names.length === 0)
    return configured.length === 0
      ? null
      : `the update contains one unnamed file, but "path" lists ${quoteAll(configured)}`;
  const missing = names.filter((name) => !configured.includes(name));
  return missing.length === 0 ? null : `"path" has no entry for ${quoteAll(missing)}`;
}

function quoteAll(names: readonly string[]): string {
  return names.map((name) => `"${name}"`).join(", ");
}
