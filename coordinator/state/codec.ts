/** Encodes commands as log entry payloads (JSON), and decodes them. */
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { isCommandType } from "./commands.js";
import type { Command, StampedCommand } from "./commands.js";
import { migrateConfig } from "./migrations/migrate.js";

/** Version of the envelope around a command. The commands themselves are versioned by features.ts. */
const VERSION = 1;

export function encodeCommand(command: StampedCommand): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ v: VERSION, ...command }));
}

/**
 * Decodes a log entry's payload.
 * @throws ClusterduckError VERSION_UNSUPPORTED. The coordinator must then stop: skipping an entry would make its state
 * diverge permanently.
 */
export function decodeCommand(payload: Uint8Array, index: number): StampedCommand {
  const unsupported = (problem: string) => newerDataError(`Cannot apply log entry ${index}: it ${problem}`);
  let decoded: Partial<StampedCommand> & { readonly v?: unknown };
  try {
    decoded = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(payload)) as typeof decoded;
  } catch (thrown) {
    throw unsupported(`is not a command (${messageOf(thrown)})`);
  }
  const type = (decoded.command as { readonly type?: unknown } | undefined)?.type;
  if (decoded.v !== VERSION) {
    throw unsupported(`has format ${JSON.stringify(decoded.v)}, but this version supports format ${VERSION}`);
  }
  if (!isCommandType(type)) {
    throw unsupported(`has the command type ${JSON.stringify(type)}, which this version does not support`);
  }
  if (typeof decoded.atMs !== "number" || typeof decoded.by !== "string") {
    throw unsupported("has no timestamp or no author");
  }
  if (decoded.requestId !== undefined && typeof decoded.requestId !== "string") {
    throw unsupported(`has the request ID ${JSON.stringify(decoded.requestId)}, which is not a string`);
  }
  const stored = decoded as StampedCommand;
  return { ...stored, command: migrateCommand(stored.command) };
}

/** Fills in the fields that an older version did not write. See migrations/migrate.ts. */
function migrateCommand(stored: Command): Command {
  return stored.type === "applyConfig" ? { ...stored, config: migrateConfig(stored.config) } : stored;
}

/** The error for stored data that this version cannot read. */
export function newerDataError(message: string): ClusterduckError {
  const hint = "A newer version of clusterduck wrote this data. Upgrade this coordinator to that version";
  return new ClusterduckError("VERSION_UNSUPPORTED", message, { hint });
}
