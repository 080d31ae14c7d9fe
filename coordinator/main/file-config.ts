/** Types and hashing for the coordinator's configuration file. */
import { createHash } from "node:crypto";

import type { FileConfig, ReplicatedConfig } from "../../common/config/model.js";
import { olderForms } from "../state/migrations/migrate.js";
import { stableJson } from "../state/state.js";

export type ConfigFile = {
  readonly text: string;
  readonly config: FileConfig;
  /** When the kubelet wrote the file, in Unix milliseconds. Null or absent for an ordinary file. */
  readonly projectedAtMs?: number | null;
};

/** A configuration file that can be reloaded. */
export type ConfigFileSource = {
  readonly path: string;
  /** @throws ClusterduckError CONFIG_INVALID, CONFIG_UNREADABLE. */
  readonly read: () => Promise<ConfigFile>;
  /** Parses `text` as if it were the file's content. @throws the same as `read`. */
  readonly parse: (text: string) => Promise<ConfigFile>;
};

/** Hashes the parsed settings, not the text: a `${VAR}` may have changed, and comments do not matter. */
export function configHashOf(config: ReplicatedConfig): string {
  return createHash("sha256").update(stableJson(config)).digest("hex");
}

/** Whether this or an older program computed `hash` from the same settings. An upgrade is not an edit of the file. */
export function hasHash(config: ReplicatedConfig, hash: string): boolean {
  return configHashOf(config) === hash || hashesOf(config).includes(hash);
}

/** The hashes that this and older programs compute from the settings. */
export function hashesOf(config: ReplicatedConfig): readonly string[] {
  return [config, ...olderForms(config)].map((form) => configHashOf(form));
}
