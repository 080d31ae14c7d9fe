/** The IPC messages between a daemon and an extension module's process. */
import type { JsonObject, JsonValue } from "../config/json.js";

/** The exports that a module can provide. */
export type ModuleExport = "action" | "check" | "proxyKind";

export type ModuleCall = {
  readonly id: number;
  readonly part: ModuleExport;
  /** `export` only looks for the export, `options` also validates the options, and `run` also calls `run` or `render`. */
  readonly wish: "export" | "options" | "run";
  readonly options: JsonObject;
  /** The first argument of `run` or `render`. Null if only the options are validated. */
  readonly subject: JsonValue;
  /** Requests `output` messages for this call. */
  readonly isOutputWanted?: boolean;
};

/** A message from the daemon to the module. Both come from the same build, so messages are not validated. */
export type ToModule =
  | ({ readonly kind: "call" } & ModuleCall)
  /** The call has timed out. */
  | { readonly kind: "abort"; readonly id: number }
  | { readonly kind: "ping"; readonly id: number }
  /** Unlike a disconnect, this leaves the channel open for a last `broken` message. */
  | { readonly kind: "exit" };

export type FromModule =
  /** The module is loaded and accepts calls. */
  | { readonly kind: "ready" }
  /** Shows that the process is responsive although a call is slow. */
  | { readonly kind: "pong"; readonly id: number }
  | { readonly kind: "answer"; readonly id: number; readonly answer: ModuleResult }
  | { readonly kind: "output"; readonly id: number; readonly text: string }
  /** An uncaught exception or `process.exit`. The process exits. Without a `stack`, its output has the position. */
  | { readonly kind: "broken"; readonly error: string; readonly stack?: string };

export type ModuleResult =
  | { readonly kind: "done"; readonly value: JsonValue; readonly warning?: string | undefined }
  /** `code` is a system error code, such as ECONNREFUSED. `isBug` means that the module itself is at fault. */
  | {
      readonly kind: "failed";
      readonly error: string;
      readonly code?: string | undefined;
      readonly isBug?: boolean;
    };
