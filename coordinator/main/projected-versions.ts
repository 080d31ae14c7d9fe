/**
 * Orders the versions of a ConfigMap. Each coordinator receives them at its own time and may skip some, and a version
 * carries no number. See docs/decisions/replicated-state.md#configuration-precedence.
 */
import { withoutPassphrase } from "../../common/config/secrets/without-passphrase.js";
import { allows } from "../state/features.js";
import type { ConfigRecord, ProjectedFileRecord } from "../state/config/model.js";
import type { StateView } from "../state/model.js";
import { configHashOf } from "./file-config.js";
import type { ConfigFile } from "./file-config.js";

/** The kubelet's default sync period and cache lifetime are a minute each. */
export const PROJECTION_DELAY_MAX_MS = 180_000;
const VERSIONS_MAX = 20;

type ReceivedFile = {
  readonly hashes: ReadonlySet<string>;
  readonly writtenAtMs: number;
  /** The ID of the version that this coordinator had before, if known. */
  readonly previousId: number | undefined;
};

type VersionPlan =
  | { readonly kind: "apply" }
  /** The file is the applied version, or was written before it. `id` is the version that this coordinator has reached. */
  | { readonly kind: "keep"; readonly id: number | undefined }
  /** The file is either late or a rollback. A late file is replaced within `delayMs`. */
  | { readonly kind: "wait"; readonly id: number; readonly delayMs: number };

export function planProjectedFile(
  applied: ProjectedFileRecord,
  file: ReceivedFile,
  nowMs: number,
): VersionPlan {
  const { versions, appliedAtMs, writtenAtMs } = applied;
  const { hashes, previousId } = file;
  const latest = versions.at(-1);
  const delayMs = appliedAtMs + PROJECTION_DELAY_MAX_MS - nowMs;
  const late =
    delayMs > 0 ? versions.find(({ id, hash }) => id >= (previousId ?? 0) && hashes.has(hash)) : undefined;
  if (latest !== undefined && hashes.has(latest.hash)) return { kind: "keep", id: (late ?? latest).id };
  // A file that replaces the applied version is newer, whatever the hosts' clocks say.
  if (previousId === latest?.id) return { kind: "apply" };
  if (file.writtenAtMs < writtenAtMs) return { kind: "keep", id: late?.id ?? previousId };
  return late === undefined ? { kind: "apply" } : { kind: "wait", id: late.id, delayMs };
}

/** When the file arrived, if it counts as one that all coordinators share. Otherwise null. */
export function sharedSinceMs({ config, projectedAtMs = null }: ConfigFile): number | null {
  return config.coordinator.autoReload === false ? null : projectedAtMs;
}

/** The field of an `applyConfig` command that makes `file` the applied version. */
export function projectedFileField(
  state: StateView,
  file: ConfigFile,
  nowMs: number,
): Pick<ConfigRecord, "projectedFile"> {
  const { revision, projectedFile, fileHash } = state.config;
  const writtenAtMs = sharedSinceMs(file);
  // The first configuration precedes the feature level. An older coordinator ignores this field.
  if (writtenAtMs === null || (revision > 0 && !allows(state, "projectedFiles"))) return {};
  const earlier = projectedFile?.versions ?? (fileHash === "" ? [] : [{ id: 0, hash: fileHash }]);
  const versions = [...earlier, { id: state.index + 1, hash: configHashOf(file.config.replicated) }].slice(
    -VERSIONS_MAX,
  );
  return { projectedFile: { yaml: withoutPassphrase(file.text), writtenAtMs, appliedAtMs: nowMs, versions } };
}
