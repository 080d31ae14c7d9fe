import type { Clock } from "../../common/async/clock.js";
import type { ProxyKind } from "../../common/config/model.js";
import type { ProcessId } from "../../common/process/processes.js";
import type { LeavingServers, ProxyTraffic } from "../../common/model/delivery.js";

/*
 * What is particular to a kind of proxy while its file is changed. All else, from the order's fencing to putting the
 * last good file back, is the same for each and stands beside this file.
 */

export type ProxyDriver = {
  readonly kind: ProxyKind;
  readonly link: ProxyLink;
  readonly processes?: ProxyProcesses;
  /** Permissions of a new file. Default: `NEW_FILE_MODE`. */
  readonly newFileMode?: number;
  /** `markers`: only lines between the markers are ours. */
  readonly read: (text: string, owned: "all" | "markers") => ConfigurationFacts;
  /** Adds what only this host can know to what was rendered for many. */
  readonly forHost: (text: string) => string;
  /** Takes that away again: the hash of what remains is the generation. */
  readonly asRendered: (text: string) => string;
  /** Whether the last check found what `forHost` leaves out from now on, so that another try gets further. Left out: never. */
  readonly mayGoFurther?: () => boolean;
  /** Called when a bundle arrives, before it is queued. */
  readonly beginUpdate?: () => void;
  /** What `forHost` has left out, for the outcome of the update. */
  readonly warnings?: () => readonly string[];
  /** The text `good` with the servers of `wanted` and nothing else of it. Null: nobody knows them. */
  readonly withServers: ((good: string, wanted: string) => string) | null;
  /** Lets the proxy's own program judge a file before it replaces the old one. */
  readonly validate: (temporaryPath: string, signal: AbortSignal) => Promise<Validation>;
  /** Where a file makes the proxy listen, as far as that can be tried. */
  readonly endpoints: (text: string) => readonly Endpoint[];
  /**
   * What the running proxy has done; null: it cannot be asked, or does not count. One that stands still does not answer.
   * @throws ClusterduckError UNREACHABLE or TIMED_OUT.
   */
  readonly traffic: (() => Promise<RunningTraffic | null>) | null;
  /** Servers in use from which the proxy gets no answer; null, or left out: it cannot be asked. @throws as `traffic`. */
  readonly unanswered?: (() => Promise<readonly string[]>) | null;
  /** As in `ProxyHealth`; null, or left out: it cannot be asked. @throws as `traffic`. */
  readonly leaving?: (() => Promise<LeavingServers>) | null;
  /** What the operator should check if the proxy reports another generation after a reload. */
  readonly wrongFileHint?: string;
  /** Makes the proxy take the new file, and waits until that is proven where it can be. */
  readonly reload: (context: ReloadContext, outage: SocketOutage | null) => Promise<ReloadOutcome>;
};

/** A server line of ours, split into what can be changed in the running proxy and what cannot. */
export type OwnedServer = {
  readonly backend: string;
  readonly name: string;
  readonly address: string;
  /** Null: the line says none, so the proxy's default (or the user's) holds. */
  readonly weight: number | null;
  readonly isDisabled: boolean;
  /** Its clients stay with it until it is marked down; absent: each request may go elsewhere. */
  readonly isBound?: true;
};

export type ConfigurationFacts = {
  /** Empty where nothing can be changed but by a reload. */
  readonly servers: readonly OwnedServer[];
  /**
   * Hash of everything that only a reload can change. Equal structure means that a text validated before stands for
   * this one.
   */
  readonly structure: string;
};

export type Validation =
  | { readonly kind: "valid"; readonly warnings: readonly string[] }
  | { readonly kind: "invalid"; readonly problem: string };

export type RunningTraffic = {
  /** Who has counted: others begin anew. */
  readonly worker: string;
  readonly connections: number;
  readonly traffic: ProxyTraffic;
};

export type Endpoint = { readonly host: string; readonly port: number };

/** The running proxy, as far as it can be asked and told without a reload. */
export interface ProxyLink {
  look(wanted: readonly OwnedServer[]): Promise<Sight>;
  /**
   * Brings states and weights to the wanted ones, and takes servers that stand in `before` alone out of service; then
   * looks again. Needs no reload, so it is also the first thing done before one: fence first, then switch.
   * @param before What the proxy last had, as far as that is known.
   */
  bring(wanted: readonly OwnedServer[], before: readonly OwnedServer[]): Promise<Sight>;
  /** Identity of the running worker; null when it cannot be asked. */
  worker(): Promise<string | null>;
}

/** For a proxy with a control socket whose processes can also be found in this host's process table. */
export interface ProxyProcesses {
  /** The master to store in case the socket disappears later; null if it is unknown or not needed. */
  masterToStore(worker: string | null): Promise<ProcessId | null>;
  /** Null unless the proxy could not be queried because its socket is gone. */
  outageOf(sight: Sight, storedMaster: ProcessId | null): Promise<SocketOutage | null>;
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

export type Sight =
  | {
      readonly kind: "seen";
      readonly running: {
        /** Process id and start time, so that a reused process id is no proof; null when it does not say. */
        readonly worker: string | null;
        /** Generation that the running proxy shows; empty when it runs none of ours, null when it never shows one. */
        readonly marker: string | null;
        /** It began after the file was written, so it has read what stands there. */
        readonly isYoungerThanFile: boolean;
      };
      /** Every wanted server is there, with the wanted state and weight. */
      readonly isMatched: boolean;
      /** What stands between, for people; empty when matched. */
      readonly difference: string;
      /** Commands that were given to get here. */
      readonly commands: number;
      /** What an operator should mend although it worked; empty when there is nothing. */
      readonly note: string;
    }
  | {
      readonly kind: "unseen";
      readonly problem: string;
      /**
       * `noWay`: nothing says how to ask it. `socketGone`: nobody answers on its socket, so it is away, or only the
       * socket is.
       */
      readonly why: "noWay" | "socketGone" | "failed";
    };

export function canAsk(sight: Sight): boolean {
  return sight.kind === "seen" || sight.why !== "noWay";
}

export type ReloadOutcome =
  /** The proxy took the file, or (`isProven` false) was told to and cannot be asked. */
  | { readonly kind: "reloaded"; readonly isProven: boolean }
  /** It runs on with what it had. */
  | { readonly kind: "rejected"; readonly problem: string }
  /** Nobody is there to reload: a proxy that starts later reads the new file. */
  | { readonly kind: "notRunning"; readonly problem: string }
  | { readonly kind: "skipped" };

export type ReloadContext = {
  readonly clock: Clock;
  /** Ends the wait for a master that does not answer yet; a reload that was begun is seen through. */
  readonly signal: AbortSignal;
  /** Identity of the worker that runs now; null when it cannot be known. */
  readonly worker: () => Promise<string | null>;
  /** How long a new worker must last to be a proof. Milliseconds. Default: 0. */
  readonly settleMs?: number;
};
