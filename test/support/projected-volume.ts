import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";

import { tryOr } from "../../common/errors.js";

/** Replaces the files of a folder in the way that the kubelet updates a ConfigMap or Secret volume. */
export function projectVolume(volume: string, files: Readonly<Record<string, string>>, mode = 0o644): void {
  mkdirSync(volume, { recursive: true });
  const previous = tryOr(() => readlinkSync(join(volume, "..data")), null);
  const version = mkdtempSync(join(volume, "..version"));
  chmodSync(version, 0o755);
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(version, name)), { recursive: true });
    writeFileSync(join(version, name), text, { mode });
  }
  symlinkSync(basename(version), join(volume, "..data_tmp"));
  renameSync(join(volume, "..data_tmp"), join(volume, "..data"));
  const linked = readdirSync(volume);
  for (const name of readdirSync(version))
    if (!linked.includes(name)) symlinkSync(join("..data", name), join(volume, name));
  if (previous !== null) rmSync(join(volume, previous), { recursive: true });
}
