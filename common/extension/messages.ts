/** The IPC messages between a daemon and an extension module's process. */
import type { JsonObject, JsonValue } from "../config/json.js";

/** The exports that a module can provide. */
export type ModuleExport = "action" | "check" | "proxyKind";

export type ModuleCall = {
  readonly id: number;
  readonly part: ModuleExport;
  /** The operation: `options` only validates the options, and `run` also calls the export's `run` or `render`. */
  readonly wish: "options" | "run";
  readonly options: JsonObject;
  /** The first argument of `run` or `render`. Null if only the options are validated. */
  readonly subject: JsonValue;
};

/** A message from the daemon to the module. Both come from the same build, so messages are not validated. */
export type ToModule =
  | ({ readonly kind: "call" } & ModuleCall)
  /** The call has timed out. */
  | { readonly kind: "abort"; readonly id: number }
  | { readonly kind: "ping"; readonly id: number };

export type FromModule =
  /** The module is loaded and accepts calls. */
  | { readonly kind: "ready" }
  /** Shows that the process is responsive although a call is slow. */
  | { readonly kind: "pong"; readonly id: number }
  | { readonly kind: "answer"; readonly id: number; readonly answer: ModuleResult }
  /** An uncaught exception. The process exits. */
  | { readonly kind: "broken"; readonly error: string };

export type ModuleResult =
  | { readonly kind: "done"; readonly value: JsonValue }
  /** `code` is a system error code, such as ECONNREFUSED. `isBug` means that the module itself is at fault. */
  | { readonly kind: "failed"; readonly error: string; readonly code?: string; readonly isBug?: boolean };
