import type { SourceConfig } from "./schema/sources.js";

/** Identifies a node source in messages and in the agent's saved lists: its type and its path. */
export function sourceName(config: SourceConfig): string {
  return `${config.type}:${config.type === "docker" ? config.socket : config.path}`;
}
