import type { Socket } from "node:net";
import { ClusterduckError } from "../../../common/errors.js";
import type { RawCall } from "../../../common/grpc/serve-call.js";
import { createRelayServer } from "../../../common/grpc/server.js";
import type { RelayServer } from "../../../common/grpc/server.js";
import type { CertificateSummary } from "../../../common/grpc/tls-listener.js";
import { forwardingLogger } from "../../../common/logging/logger.js";
import { readMaterial } from "../../../common/tls/material.js";
import type { TlsMaterial } from "../../../common/tls/material.js";
import { AgentService } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { Pulse } from "./pulse.js";
import { Batcher, MESSAGE_BYTES, WINDOW_BYTES, Window } from "./words.js";
import type { FromWorker, ToWorker, WorkerSettings } from "./words.js";

/** Heartbeats that tell nothing new wait so long for others. Milliseconds. */
const BEATS_EVERY_MS = 50;
/** While so much waits for the coordinator, new streams and long messages are refused: a window bounds one stream, not their number. */
const UNSENT_BYTES_MAX = 64 * 1024 * 1024;

/** A worker's side: TLS, HTTP/2 and who may call, as the coordinator does them itself. It decides nothing. */
export class Relay {
  readonly #batcher: Batcher<FromWorker>;
  readonly #onStopped: () => void;
  readonly #calls = new Map<number, RawCall & { readonly pulse: Pulse }>();
  readonly #beats = new Batcher<number>((calls) => this.#batcher.add(["beats", calls]), BEATS_EVERY_MS);
  #lastCall = 0;
  #unsentBytes = 0;
  /** Fingerprints. */
  readonly #vouched = new Set<string>();
  /** Who waits for the coordinator's word, by fingerprint. */
  readonly #inquiries = new Map<string, (() => void)[]>();
  #server: RelayServer | null = null;
  readonly #onMaterial = new Set<(material: TlsMaterial) => void>();

  constructor(send: (words: readonly FromWorker[], onSent: () => void) => void, onStopped: () => void) {
    this.#batcher = new Batcher((words) => {
      const bytes = words.reduce(
        (sum, word) => sum + MESSAGE_BYTES + (word[0] === "message" ? word[2].length : 0),
        0,
      );
      this.#unsentBytes += bytes;
      send(words, () => (this.#unsentBytes -= bytes));
    });
    this.#onStopped = onStopped;
  }

  hear(word: ToWorker, socket: Socket | undefined): void {
    switch (word[0]) {
      case "message": {
        const [, id, bytes, isAwaited] = word;
        const onWritten = isAwaited ? () => this.#batcher.add(["taken", id]) : undefined;
        const call = this.#calls.get(id);
        call?.pulse.answered(bytes);
        return void call?.stream.write(bytes, onWritten);
      }
      case "receipts":
        return word[1].forEach((id) => this.#repeatReceipt(id));
      case "taken":
        return void this.#calls.get(word[1])?.stream.resume();
      case "fail": {
        const [, id, code, message, hint] = word;
        this.#calls.get(id)?.fail(new ClusterduckError(code, message, hint === undefined ? {} : { hint }));
        return void this.#calls.delete(id);
      }
      case "connection":
        return this.#take(socket, word[1]);
      case "vouch":
        return this.#vouch(word[1], word[2]);
      case "settings":
        return void this.#configure(word[1]);
      case "ping":
        return this.#batcher.add(["pong"]);
      case "stop":
        return void Promise.resolve(this.#server?.close()).then(this.#onStopped);
    }
  }

  /** Not for an agent that has yet to read something: that tells it as much. */
  #repeatReceipt(id: number): void {
    const call = this.#calls.get(id);
    if (call?.stream.writableLength === 0 && call.pulse.receipt !== null)
      call.stream.write(call.pulse.receipt);
  }

  async #configure({ material: texts, names, messageBytesMax }: WorkerSettings): Promise<void> {
    const material = await readMaterial(texts, {});
    for (const listener of this.#onMaterial) listener(material);
    if (this.#server !== null) return;
    const onChange = (listener: (material: TlsMaterial) => void) => {
      this.#onMaterial.add(listener);
      return () => void this.#onMaterial.delete(listener);
    };
    const tls = { config: names, material, wallMs: Date.now, onChange };
    onChange((next) => (tls.material = next));
    this.#server = createRelayServer({
      services: [{ desc: AgentService, handlers: {}, callers: ["agent"], forSelf: [] }],
      tls,
      messageBytesMax,
      logger: forwardingLogger((...line) => this.#batcher.add(["log", ...line])),
      vouchFor: ({ fingerprint }) => this.#vouched.has(fingerprint),
      inquire: (certificate) => this.#inquire(certificate),
      onCall: (call) => this.#relay(call),
    });
    this.#batcher.add(["ready"]);
  }

  /** @param socket Undefined: it has ended on its way. */
  #take(socket: Socket | undefined, clientHello: Uint8Array): void {
    const onClose = (): void => this.#batcher.add(["closed"]);
    if (socket === undefined) return onClose();
    socket.once("close", onClose).unshift(clientHello);
    this.#server?.take(socket);
  }

  #inquire({ identity, fingerprint, notBeforeMs, notAfterMs }: CertificateSummary): Promise<void> {
    const waiting = this.#inquiries.get(fingerprint) ?? [];
    this.#inquiries.set(fingerprint, waiting);
    this.#batcher.add(["inquiry", { identity, fingerprint, notBeforeMs, notAfterMs }]);
    return new Promise((resolve) => void waiting.push(resolve));
  }

  #vouch(fingerprint: string, isGood: boolean): void {
    if (isGood) this.#vouched.add(fingerprint);
    else this.#vouched.delete(fingerprint);
    for (const resolve of this.#inquiries.get(fingerprint) ?? []) resolve();
    this.#inquiries.delete(fingerprint);
  }

  #relay(call: RawCall): void {
    const { signal, ...context } = call.context;
    if (signal.aborted) return;
    if (this.#unsentBytes > UNSENT_BYTES_MAX) return call.fail(busyError());
    const id = ++this.#lastCall;
    const window = new Window();
    const pulse = new Pulse();
    this.#calls.set(id, { pulse, ...call });
    this.#batcher.add(["call", id, context]);
    const onGone = (): void => {
      if (this.#calls.delete(id)) this.#batcher.add(["gone", id]);
    };
    call.stream.on("data", (bytes: Uint8Array) => {
      if (bytes.length > WINDOW_BYTES && this.#unsentBytes > UNSENT_BYTES_MAX) {
        call.stream.pause();
        call.fail(busyError());
        return onGone();
      }
      if (pulse.isRepeat(bytes, performance.now())) return this.#beats.add(id);
      const isAwaited = window.isFilledBy(bytes);
      if (isAwaited) call.stream.pause();
      this.#batcher.add(["message", id, bytes, isAwaited]);
    });
    // grpc-js ends one that has broken, too, just before it says so.
    call.stream.once("end", () => setImmediate(() => signal.aborted || this.#batcher.add(["end", id])));
    signal.addEventListener("abort", onGone);
  }
}

function busyError(): ClusterduckError {
  return new ClusterduckError(
    "UNREACHABLE",
    "The coordinator is overloaded and cannot keep up with its agents' messages",
  );
}
