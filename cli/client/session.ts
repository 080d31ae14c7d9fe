import type { ConnectionFlags } from "./connection-settings.js";
import type { CliIo } from "../io.js";
import type { Format } from "../output/format.js";
import type { ControlClient } from "./tier-client.js";

export type GlobalOptions = ConnectionFlags & {
  readonly output: Format;
  readonly timeout: number;
  readonly stale?: true;
};

/** What a command needs to call the coordinators and print the result. */
export type CliSession = {
  readonly io: CliIo;
  readonly format: Format;
  readonly control: ControlClient;
  /** Call options for unary calls. */
  readonly call: { readonly signal: AbortSignal; readonly timeoutMs: number };
};
