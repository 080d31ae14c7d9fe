import type { PortRange } from "./values.js";

export type ExecCommandConfig = {
  readonly command: readonly string[];
  readonly cwd: string | null;
  readonly env: Readonly<Record<string, string>>;
  readonly user: string | null;
};

export type AgentCommandConfig = ExecCommandConfig & {
  /** The tags of the servers that it starts. Absent if there are none. */
  readonly tags?: readonly string[];
  /** A trigger run is killed after this time. */
  readonly timeoutMs: number;
  /** Ports for the pool servers that this command starts. Null if it starts no servers. */
  readonly ports: PortRange | null;
  /** Time for a server's clients to finish before SIGTERM. If absent, the default applies. */
  readonly drainMs?: number;
  /** Time from SIGTERM to SIGKILL for a server. If absent, the default applies. */
  readonly stopTimeoutMs?: number;
};
