import type { ProxyTargetConfig } from "../../common/config/model.js";
import type { RenderedFile } from "../../common/model/delivery.js";
import { readOrNull, stageFile } from "./replace-file.js";
import type { StagedFile } from "./replace-file.js";
import { severalFiles } from "./several-files.js";

/** What of a host's disk belongs to one balancer: a file, or several that are replaced together. All as one text. */
export interface ManagedFiles {
  /** Only the files of these names; null: there are none. @throws ClusterduckError DISK_FAILED. */
  read(names: readonly string[]): Promise<string | null>;
  /** As `stageFile`; of several, all are replaced or none. @throws ClusterduckError DISK_FAILED. */
  stage(text: string, modeWhenNew: number): Promise<StagedFile>;
}

/** `base`: where a replacement that was interrupted is remembered, as the beginning of a path. */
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

/** Why these files cannot be put where this host's configuration says; null: they can. */
export function placeProblem(files: readonly RenderedFile[], target: ProxyTargetConfig): string | null {
  const names = files.flatMap(({ name }) => name ?? []);
  const places = Object.keys(target.files ?? {});
  if (names.length === 0)
    return places.length === 0
      ? null
      : `the update contains one unnamed file, but "path" lists ${listed(places)}`;
  const missing = names.filter((name) => !places.includes(name));
  return missing.length === 0 ? null : `"path" has no entry for ${listed(missing)}`;
}

function listed(names: readonly string[]): string {
  return names.map((name) => `"${name}"`).join(", ");
}
