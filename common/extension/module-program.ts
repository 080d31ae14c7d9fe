/**
 * The process of one module of a user's: see run-module.ts. It loads the file that its argument names, and answers calls
 * until whoever started it hangs up.
 */
import { messageOf } from "../errors.js";
import type { JsonObject, JsonValue } from "../config/model.js";
import { loadModule } from "./load-module.js";
import type { Answer, Call, FromModule, ToModule } from "./messages.js";

/** What all that a module may export have in common. */
type Exported = {
  readonly options?: (given: JsonObject) => unknown;
  readonly run?: Work;
  readonly render?: Work;
};
type Work = (subject: JsonValue, context: { options: unknown; signal: AbortSignal }) => unknown;

const send = process.send?.bind(process);
// Modules look whether somebody listens, and would tell us their own things.
delete process.send;

// Our limit is for this process, not for the programs that a module starts.
const nodeOptions = process.env["NODE_OPTIONS"]?.replace(/ --max-old-space-size=\d+$/, "") ?? "";
if (nodeOptions === "") delete process.env["NODE_OPTIONS"];
else process.env["NODE_OPTIONS"] = nodeOptions;

const underWay = new Map<number, AbortController>();

process.on("disconnect", () => process.exit());
process.on("SIGTERM", () => {
  if (underWay.size === 0) process.exit();
  for (const abort of underWay.values()) abort.abort();
});
process.on("uncaughtException", (error) => {
  console.error(error);
  tell({ kind: "broken", error: messageOf(error) }, () => process.exit(1));
});

const exported = await loadModule(process.argv[2] ?? "");
process.on("message", (message: ToModule) => {
  if (message.kind === "abort") underWay.get(message.id)?.abort();
  else if (message.kind === "ping") tell({ kind: "pong", id: message.id });
  else void answer(message);
});
tell({ kind: "ready" });

async function answer(call: Call): Promise<void> {
  const abort = new AbortController();
  underWay.set(call.id, abort);
  const answered = await carryOut(call, abort.signal).catch((thrown: unknown): Answer => {
    // With its stack, for whoever writes the module.
    console.error(thrown);
    return failureOf(thrown);
  });
  underWay.delete(call.id);
  tell({ kind: "answer", id: call.id, answer: answered });
}

async function carryOut({ part, wish, options, subject }: Call, signal: AbortSignal): Promise<Answer> {
  const extension = exported[part] as Exported | undefined;
  const verb = part === "proxyKind" ? "render" : "run";
  if (typeof extension?.[verb] !== "function")
    throw new Error(`it does not export ${part}: add \`export const ${part} = { ${verb}() { … } }\``);
  const read = extension.options === undefined ? options : await extension.options(options);
  const value = wish === "options" ? null : await extension[verb](subject, { options: read, signal });
  return { kind: "done", value: (value ?? null) as JsonValue };
}

const BUGS = [TypeError, ReferenceError, SyntaxError, RangeError];

function failureOf(thrown: unknown): Answer {
  const error = messageOf(thrown);
  // A file of this host's that cannot be read says nothing about anybody else.
  if (thrown instanceof Error && "path" in thrown) return { kind: "failed", error, isBug: true };
  const code = codeOf(thrown);
  // `fetch` throws a TypeError for all that goes wrong on its way; its cause has a code.
  if (code !== undefined) return { kind: "failed", error, code };
  return { kind: "failed", error, isBug: BUGS.some((kind) => thrown instanceof kind) };
}

function codeOf(thrown: unknown): string | undefined {
  if (!(thrown instanceof Error)) return undefined;
  const { code, cause } = thrown as NodeJS.ErrnoException;
  return codeOf(cause) ?? (typeof code === "string" ? code : undefined);
}

function tell(message: FromModule, then: () => void = () => undefined): void {
  if (process.connected) send?.(message, undefined, undefined, then);
  else then();
}
