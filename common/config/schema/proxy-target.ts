import type { JsonObject } from "../json.js";
import type { ProxyType } from "../proxies/proxy-rules.js";

/** A user-provided JavaScript module. */
export type ModuleConfig = {
  /** A file, or the folder of an npm package. */
  readonly path: string;
  /** Passed unchanged to the module, which validates them. */
  readonly options: JsonObject;
};

/** A proxy on this host: the file that clusterduck manages, and how to validate and reload it. */
export type ProxyTargetConfig = {
  readonly path: string;
  /** Paths, by name, of several files that are replaced together. `path` then repeats the first entry. */
  readonly files?: Readonly<Record<string, string>>;
  /** The proxy executable, used for validation. */
  readonly program: string;
  /** With type `template`, a command that validates $FILE, or the directory $FILES. Empty if there is none. */
  readonly check: string;
  /** With type `template`, a module that renders the files from the JSON that the template produces. */
  readonly module?: ModuleConfig;
  /** A command that exits with 0 while the proxy works. Empty if there is none. */
  readonly health: string;
  /** Timeout of the `health` command. If absent, the default applies. */
  readonly healthTimeoutMs?: number;
  /** Timeout of validation by `program` or `check`. If absent, the default applies. */
  readonly validateTimeoutMs?: number;
  /** Other files that the proxy is started with, needed for validation in include mode. */
  readonly extraFiles: readonly string[];
  readonly reload: ReloadConfig;
  /** Debounce time before a write, extended up to `quietMaxMs`. Removals are not delayed. */
  readonly quietMs: number;
  readonly quietMaxMs: number;
  /** Minimum interval between reloads. */
  readonly reloadEveryMs: number;
  /** Socket for querying the running proxy. If null, only the reload method or the file shows what it runs. */
  readonly statsSocket: string | null;
};

/** A proxy whose configuration an agent may write. */
export type AgentProxyConfig = ProxyTargetConfig & { readonly type: ProxyType };

export type ReloadConfig =
  /** Master-worker mode with a master CLI socket (`haproxy -W -S /path`). */
  | { readonly kind: "master"; readonly socket: string; readonly timeoutMs?: number }
  /** Sends the proxy's reload signal to the master process in the PID file. */
  | { readonly kind: "pidFile"; readonly path: string; readonly timeoutMs?: number }
  /** Runs a user-defined command. Exit code 0 means success. */
  | { readonly kind: "command"; readonly command: string; readonly timeoutMs: number }
  /** Write the file only. */
  | { readonly kind: "none" };
