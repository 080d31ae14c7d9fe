import type { ConnectionFlags } from "./connection.js";
import type { CliIo } from "../io.js";
import type { Format } from "../output/format.js";
import type { Control } from "./tier-client.js";

export type GlobalOptions = ConnectionFlags & {
  readonly output: Format;
  readonly timeout: number;
  readonly stale?: true;
};

/** What a command works with. */
export type Session = {
  readonly io: CliIo;
  readonly format: Format;
  readonly control: Control;
  /** For calls that answer once. */
  readonly call: { readonly signal: AbortSignal; readonly timeoutMs: number };
};
