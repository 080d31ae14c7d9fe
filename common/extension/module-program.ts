/**
 * The process that runs one extension module; see run-module.ts. It loads the file given as its argument and handles
 * calls until the parent disconnects.
 */
import { messageOf } from "../errors.js";
import type { JsonObject, JsonValue } from "../config/json.js";
import { loadModule } from "./load-module.js";
import type { ModuleResult, ModuleCall, FromModule, ToModule } from "./messages.js";

/** The common shape of a module's exports. */
type Extension = {
  readonly options?: (given: JsonObject) => unknown;
  readonly run?: Handler;
  readonly render?: Handler;
};
type Handler = (subject: JsonValue, context: { options: unknown; signal: AbortSignal }) => unknown;

const send = process.send?.bind(process);
// Some libraries send their own messages to the parent if `process.send` exists.
delete process.send;

// The heap limit is for this process, not for programs that the module starts.
const nodeOptions = process.env["NODE_OPTIONS"]?.replace(/ --max-old-space-size=\d+$/, "") ?? "";
if (nodeOptions === "") delete process.env["NODE_OPTIONS"];
else process.env["NODE_OPTIONS"] = nodeOptions;

const inFlight = new Map<number, AbortController>();

process.on("disconnect", () => process.exit());
process.on("SIGTERM", () => {
  if (inFlight.size === 0) process.exit();
  for (const abort of inFlight.values()) abort.abort();
});
process.on("uncaughtException", (error) => {
  console.error(error);
  sendToParent({ kind: "broken", error: messageOf(error) }, () => process.exit(1));
});

const exported = await loadModule(process.argv[2] ?? "");
process.on("message", (message: ToModule) => {
  if (message.kind === "abort") inFlight.get(message.id)?.abort();
  else if (message.kind === "ping") sendToParent({ kind: "pong", id: message.id });
  else void handleCall(message);
});
sendToParent({ kind: "ready" });

async function handleCall(call: ModuleCall): Promise<void> {
  const abort = new AbortController();
  inFlight.set(call.id, abort);
  const result = await execute(call, abort.signal).catch((thrown: unknown): ModuleResult => {
    // Print the stack for the module's author.
    console.error(thrown);
    return failureOf(thrown);
  });
  inFlight.delete(call.id);
  sendToParent({ kind: "answer", id: call.id, answer: result });
}

async function execute(
  { part, wish, options, subject }: ModuleCall,
  signal: AbortSignal,
): Promise<ModuleResult> {
  const extension = exported[part] as Extension | undefined;
  const verb = part === "proxyKind" ? "render" : "run";
  if (typeof extension?.[verb] !== "function")
    throw new Error(`it does not export ${part}: add \`export const ${part} = { ${verb}() { … } }\``);
  const parsedOptions = extension.options === undefined ? options : await extension.options(options);
  const value =
    wish === "options" ? null : await extension[verb](subject, { options: parsedOptions, signal });
  return { kind: "done", value: (value ?? null) as JsonValue };
}

const PROGRAMMING_ERRORS = [TypeError, ReferenceError, SyntaxError, RangeError];

function failureOf(thrown: unknown): ModuleResult {
  const error = messageOf(thrown);
  // A local file system error says nothing about the checked node.
  if (thrown instanceof Error && "path" in thrown) return { kind: "failed", error, isBug: true };
  const code = codeOf(thrown);
  // `fetch` throws a TypeError for network errors too, but those have a cause with a code.
  if (code !== undefined) return { kind: "failed", error, code };
  return { kind: "failed", error, isBug: PROGRAMMING_ERRORS.some((kind) => thrown instanceof kind) };
}

function codeOf(thrown: unknown): string | undefined {
  if (!(thrown instanceof Error)) return undefined;
  const { code, cause } = thrown as NodeJS.ErrnoException;
  return codeOf(cause) ?? (typeof code === "string" ? code : undefined);
}

function sendToParent(message: FromModule, onSent: () => void = () => undefined): void {
  if (process.connected) send?.(message, undefined, undefined, onSent);
  else onSent();
}
