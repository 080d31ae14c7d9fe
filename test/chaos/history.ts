/** Everything that the judge may know about a run: what an operator and the clients saw. All times are on one clock. */
import type { Action, Host, Impairment, Program, Setup } from "./schedule.js";

export type History = {
  readonly setup: Setup;
  /** The schedule as it was played, with hosts instead of roles. */
  readonly disturbances: readonly Disturbance[];
  /** In the order of their responses. */
  readonly writes: readonly Write[];
  /** In the order of their responses. The last read of each server gives its final dataset. */
  readonly reads: readonly Read[];
  /** When a primary acknowledged a write of the application, which runs on another host. Only these count as availability. */
  readonly servedMs: readonly number[];
  /** When each fault began, and then when the lasting faults ended. They align two runs of one schedule. */
  readonly stepsMs: readonly number[];
  readonly statuses: readonly Status[];
  /** The writes in each backup file that exists at the end. */
  readonly backups: readonly (readonly number[])[];
  /** When the clients stopped writing. */
  readonly endMs: number;
  /** The first assertion of the simulation that failed. Real servers have none. */
  readonly brokenInvariant?: { readonly atMs: number; readonly text: string } | undefined;
};

/** What a fault does to one program, one direction of one link, or one host. */
export type Effect =
  | { readonly state: "down" | "stalled"; readonly host: Host; readonly program: Program }
  | { readonly state: "starved"; readonly host: Host; readonly program: Program; readonly pauseMs: number }
  | { readonly state: "cut"; readonly host: Host; readonly to: Host }
  /** The application cannot reach the host. */
  | { readonly state: "hidden"; readonly host: Host }
  /** No other host reaches the Redis port. */
  | { readonly state: "blocked"; readonly host: Host }
  | { readonly state: "off" | "switchover" | "fullSync"; readonly host: Host }
  | { readonly state: "deleteKeys" | "idle" | "drain" | "rename" | "reconfigure"; readonly host: Host }
  | { readonly state: "disconnect" | "resetStats" | Impairment; readonly host: Host };

/** A program is `down` until it has started again. */
export type Disturbance = Effect & {
  readonly cause: Action["kind"];
  readonly fromMs: number;
  readonly untilMs: number;
};

/** Each server has two local clients that keep trying to write. Only the `waiting` one confirms its writes, as `Setup.wait` states. */
export type Write = {
  readonly id: number;
  readonly host: Host;
  readonly client: "plain" | "waiting";
  readonly sentMs: number;
  readonly endedMs: number;
  /** False: an error reply, or a closed connection. */
  readonly isAcknowledged: boolean;
  readonly isConfirmed: boolean;
};

export type Role = {
  /** The host that the server replicates from. Null for a primary, and for a fenced server. */
  readonly source: Host | null;
  readonly link: "up" | "syncing" | "down";
  readonly isPrimary?: boolean;
};

/** A third local client reads each server's role and its list of writes. */
export type Read = Role & {
  readonly host: Host;
  readonly sentMs: number;
  readonly endedMs: number;
  /** The difference from the last list that was read. Null while the server is loading. */
  readonly change: { readonly gained: readonly number[]; readonly lost: readonly number[] } | null;
};

export const NO_PROBLEMS = "No problems";

export type Status = {
  readonly sentMs: number;
  readonly endedMs: number;
  /** `NO_PROBLEMS`, the first problem that `duckctl status` printed, or why the command failed. */
  readonly text: string;
  /** Every problem with its hint, and with hosts instead of their addresses. */
  readonly problems: readonly string[];
};
