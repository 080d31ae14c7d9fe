import type { Clock } from "../../../common/async/clock.js";
import type { ProxyType } from "../../../common/config/proxies/proxy-rules.js";
import type { ProcessId } from "../../../common/process/processes.js";
import type { LeavingServers, ProxyTraffic } from "../../../common/model/delivery.js";
import type { RequestCounters } from "../../../common/model/requests.js";

/* The operations that differ between kinds of proxy. This folder implements the rest of an update. */

export type ProxyDriver = {
  readonly kind: ProxyType;
  readonly link: ProxyLink;
  readonly processes?: ProxyProcesses;
  /** Permissions of a new file. Default: `NEW_FILE_MODE`. */
  readonly newFileMode?: number;
  /** Parses a file. With `markers`, clusterduck manages only the lines inside marker blocks. */
  readonly read: (text: string, owned: "all" | "markers") => ParsedProxyConfig;
  /** Adapts rendered text, which is the same for all hosts, to this host. `kept` comes from `linesToKeep`. */
  readonly forHost: (text: string, kept?: readonly string[]) => string;
  /** Returns a result of `forHost` with the servers that this host's own checks choose now. The generation does not change. */
  readonly withLocalChecks?: (text: string) => string;
  /** Whether clusterduck generated a whole file. Absent if the content does not show that. */
  readonly isGenerated?: (text: string) => boolean;
  /** The lines of a hand-written file that a takeover must not drop. */
  readonly linesToKeep?: (text: string) => readonly string[];
  /** The inverse of `forHost`. The hash of its result is the generation. */
  readonly asRendered: (text: string) => string;
  /** Whether the last validation found lines that `forHost` will now omit, so that a retry may succeed. */
  readonly canRetry?: () => boolean;
  /** Called before each update. `isForced` is set for an operator's reload. */
  readonly beginUpdate?: (isForced: boolean) => void;
  /** The servers that `forHost` omits because the proxy has rejected them. */
  readonly omissions?: {
    readonly describe: () => readonly string[];
    /** Whether the file omits something that should be offered to the proxy again. */
    readonly isRetryDue: (onDisk: string) => boolean;
  };
  /** The proxy watches its files, so `reload` does not apply. Only a forced reload makes it read its certificates. */
  readonly isWatchingFiles?: true;
  /** Only a new file can replace the servers, so updates must also work on a full disk. */
  readonly reservesSpace?: true;
  readonly certificates?: {
    /** The paths of the certificates, keys and CAs that a file names. */
    readonly filesOf: (text: string) => readonly string[];
    /** Validates the installed file, without any cache. */
    readonly validate: (signal: AbortSignal) => Promise<Validation>;
  };
  /** Reads the request counters per server, given the result of `traffic`. It may throw or hang like that. */
  readonly requests?: (running: RunningTraffic | null) => Promise<RequestCounters | null>;
  /** Checks for `ProxyHealth.faults`. They may throw or hang like `traffic`. */
  readonly faultChecks?: readonly (() => Promise<readonly string[]>)[];
  /** Warnings about what `forHost` omitted, for the outcome of the update. */
  readonly warnings?: () => readonly string[];
  /** Returns the text `lastGood` with the servers of `wanted`. Null if the driver cannot identify servers. */
  readonly withServers: ((lastGood: string, wanted: string) => string) | null;
  /** Validates the staged file with the proxy's own binary. */
  readonly validate: (temporaryPath: string, signal: AbortSignal) => Promise<Validation>;
  /** The listen addresses in a file that can be probed. */
  readonly endpoints: (text: string) => readonly Endpoint[];
  /**
   * Queries the traffic counters. Null if the proxy has none or cannot be queried. Hangs if the proxy hangs.
   * @throws ClusterduckError UNREACHABLE or TIMED_OUT.
   */
  readonly traffic: (() => Promise<RunningTraffic | null>) | null;
  /** Lists the servers in rotation that do not respond to the proxy. @throws Like `traffic`. */
  readonly unreachableServers?: (() => Promise<readonly string[]>) | null;
  /** Counts the open connections of draining and disabled servers. Null if it cannot count all. @throws Like `traffic`. */
  readonly drainingConnections?: ((worker: string) => Promise<LeavingServers | null>) | null;
  /** The other files that can hold global settings, given the text of the managed one. */
  readonly otherFiles?: (text: string) => readonly string[];
  /** What the operator should check if the proxy reports another generation after a reload. */
  readonly wrongFileHint?: string;
  /** Whether clients may be failing until the wanted file replaces the loaded one, so that the reload must not wait. */
  readonly isCutover?: (loaded: string, wanted: string) => boolean;
  /** Reloads the proxy and, where possible, waits until the reload is verified. */
  readonly reload: (context: ReloadContext, outage: SocketOutage | null) => Promise<ReloadOutcome>;
};

/** The parts of a managed server line that matter to the runtime API. */
export type OwnedServer = {
  readonly backend: string;
  readonly name: string;
  readonly address: string;
  /** Null if the line sets no weight, so the default of the proxy or the user applies. */
  readonly weight: number | null;
  readonly isDisabled: boolean;
  /** Clients stay connected to this server until it is marked down. If absent, each request is balanced separately. */
  readonly hasPinnedClients?: true;
  /** In a checked copy: out of rotation, but enabled, so that it serves once it passes the proxy's check. */
  readonly mayReturn?: true;
  /** The server's agent check queries duck-agent, which never reports "drain". */
  readonly queriesDuckAgent?: true;
};

export type ParsedProxyConfig = {
  /** Empty if the proxy has no runtime API, so that every change needs a reload. */
  readonly servers: readonly OwnedServer[];
  /** Hash of everything that only a reload can change. Files with the same structure need only one validation. */
  readonly structure: string;
};

export type Validation =
  | { readonly kind: "valid"; readonly warnings: readonly string[] }
  /** `isInterrupted`: the validator did not finish, so the file may be valid. */
  | { readonly kind: "invalid"; readonly problem: string; readonly isInterrupted?: true };

export function invalid(problem: string): Validation {
  return { kind: "invalid", problem };
}

export type RunningTraffic = {
  /** The worker that the counters belong to. A new worker starts from zero. */
  readonly worker: string;
  readonly connections: number;
  readonly traffic: ProxyTraffic;
  /** The requests of all HTTP backends, and those in progress. Absent without such a backend. */
  readonly http?: { readonly total: number; readonly open: number };
};

export type Endpoint = { readonly host: string; readonly port: number };

/** Queries and updates the running proxy without a reload. */
export interface ProxyLink {
  inspect(wanted: readonly OwnedServer[]): Promise<RuntimeStatus>;
  /**
   * Sets the wanted server states and weights, disables servers that are only in `before`, and inspects again. Also
   * runs before a reload, so that removed servers lose their traffic first.
   * @param before The servers of the previous file, if known.
   */
  reconcile(wanted: readonly OwnedServer[], before: readonly OwnedServer[]): Promise<RuntimeStatus>;
  /** Identifies the running worker. Null if the proxy cannot be queried. */
  worker(): Promise<string | null>;
}

/** For a proxy with a control socket whose processes can also be found in this host's process table. */
export interface ProxyProcesses {
  /** The master to store in case the socket disappears later; null if it is unknown or not needed. */
  masterToStore(worker: string | null): Promise<ProcessId | null>;
  /** Describes the outage if `status` says that the control socket is missing, and returns null otherwise. */
  outageOf(status: RuntimeStatus, storedMaster: ProcessId | null): Promise<SocketOutage | null>;
  /** Resumes suspended workers that `worker` has replaced. Returns a warning for each one that it may not signal. */
  resumeOldWorkers(worker: string | null): Promise<readonly string[]>;
}

/** The control socket is gone, but the proxy may still run. Updates continue, and its processes verify each reload. */
export type SocketOutage = {
  /** Null if no running master is known. */
  readonly master: ProcessId | null;
  /** Reported when the proxy has loaded the file despite the outage. */
  readonly warning: string;
  /** Reported when a reload cannot be verified. */
  readonly unverifiedError: string;
};

/** The result of querying the running proxy. */
export type RuntimeStatus =
  | {
      readonly kind: "known";
      readonly running: {
        /** Process ID plus start time, because process IDs are reused. Null if the proxy does not report them. */
        readonly worker: string | null;
        /** The loaded generation marker. Empty if the file has none; null if the proxy cannot report it. */
        readonly marker: string | null;
        /** The worker started after the file was written, so it has loaded the current content. */
        readonly isNewerThanFile: boolean;
      };
      /** Every wanted server exists and has the wanted state and weight. */
      readonly isMatched: boolean;
      /** A description of the mismatch. Empty if `isMatched`. */
      readonly difference: string;
      /** The number of runtime API commands that were sent. */
      readonly commands: number;
      /** A warning for the operator, or empty. */
      readonly note: string;
    }
  | { readonly kind: "unknown"; readonly problem: string; readonly reason: UnknownReason };

/**
 * `notConfigured`: there is no way to query the proxy. `socketGone`: the control socket is missing or refuses
 * connections, although the proxy may still be running.
 */
type UnknownReason = "notConfigured" | "socketGone" | "failed";

export function unknownStatus(reason: UnknownReason, problem: string): RuntimeStatus {
  return { kind: "unknown", problem, reason };
}

export function canQuery(status: RuntimeStatus): boolean {
  return status.kind === "known" || status.reason !== "notConfigured";
}

export type ReloadOutcome =
  /** The proxy loaded the file. If `isVerified` is false, the reload was only requested. */
  | { readonly kind: "reloaded"; readonly isVerified: boolean }
  /** The proxy keeps running its previous configuration. */
  | { readonly kind: "rejected"; readonly problem: string }
  /** The proxy will read the new file when it starts. */
  | { readonly kind: "notRunning"; readonly problem: string }
  | { readonly kind: "skipped" };

export function reloadRejected(problem: string): ReloadOutcome {
  return { kind: "rejected", problem };
}

export type ReloadContext = {
  readonly clock: Clock;
  /** Aborts the wait for an unresponsive master. A reload that has started is always completed. */
  readonly signal: AbortSignal;
  /** Identifies the current worker. Null if it is unknown. */
  readonly worker: () => Promise<string | null>;
  /** An operator requested the reload. */
  readonly isForced?: boolean;
  /** How long a new worker must stay alive to verify the reload. Default: 0. */
  readonly settleMs?: number;
};
