import { createHash } from "node:crypto";

import type { FileConfig, ReplicatedConfig } from "../../common/config/model.js";
import { olderForms } from "../state/migrate.js";
import { stableJson } from "../state/state.js";

export type ConfigFile = { readonly text: string; readonly config: FileConfig };

/** A file that can be read again. */
export type ConfigSource = {
  readonly path: string;
  /** @throws ClusterduckError CONFIG_INVALID, CONFIG_UNREADABLE. */
  readonly read: () => Promise<ConfigFile>;
  /** Reads another text as if it stood there. @throws as `read`. */
  readonly parse: (text: string) => Promise<ConfigFile>;
};

/** Of what was read, not of the text: `${VAR}` may have another value now, and comments do not matter. */
export function hashOf(config: ReplicatedConfig): string {
  return createHash("sha256").update(stableJson(config)).digest("hex");
}

/** Whether this or an older program computed `hash` from the same settings. An upgrade is not an edit of the file. */
export function hasHash(config: ReplicatedConfig, hash: string): boolean {
  return hashOf(config) === hash || olderForms(config).some((form) => hashOf(form) === hash);
}
