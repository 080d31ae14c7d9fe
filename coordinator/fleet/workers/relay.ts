import type { Socket } from "node:net";
import { Listeners } from "../../../common/async/listeners.js";
import { ClusterduckError } from "../../../common/errors.js";
import { CONNECTION_RESET } from "../../../common/grpc/connection-reset.js";
import type { RawCall } from "../../../common/grpc/serve-call.js";
import { createRelayServer } from "../../../common/grpc/server.js";
import type { RelayServer } from "../../../common/grpc/server.js";
import type { CertificateSummary } from "../../../common/grpc/sockets/tls-listener.js";
import { logRuntimeWarnings } from "../../../common/daemon/runtime-warnings.js";
import { forwardingLogger } from "../../../common/logging/logger.js";
import { readTlsMaterial } from "../../../common/tls/material.js";
import type { TlsMaterial } from "../../../common/tls/material.js";
import { AgentService } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { HeartbeatFilter } from "./heartbeat-filter.js";
import { Batcher, MESSAGE_OVERHEAD_BYTES, WINDOW_BYTES, FlowWindow } from "./worker-protocol.js";
import type { FromWorker, ToWorker, WorkerSettings } from "./worker-protocol.js";

/** Repeated heartbeats are collected for this long and sent as one message. */
const HEARTBEAT_BATCH_MS = 50;
/** Above this backlog, new streams and long messages are refused. Flow control is only per stream. */
const UNSENT_BYTES_MAX = 64 * 1024 * 1024;

/** Runs in a stream worker: handles TLS, HTTP/2 and authentication, and relays the messages to the coordinator. */
export class StreamRelay {
  readonly #batcher: Batcher<FromWorker>;
  readonly #onStopped: () => void;
  readonly #calls = new Map<number, RawCall & { readonly filter: HeartbeatFilter }>();
  readonly #heartbeats = new Batcher<number>(
    (calls) => this.#batcher.add(["beats", calls]),
    HEARTBEAT_BATCH_MS,
  );
  #lastCallId = 0;
  #unsentBytes = 0;
  readonly #trustedFingerprints = new Set<string>();
  /** Callers waiting for the coordinator to validate a certificate. Key: fingerprint. */
  readonly #pendingValidations = new Map<string, (() => void)[]>();
  #server: RelayServer | null = null;
  readonly #tlsListeners = new Listeners<TlsMaterial>();

  constructor(send: (batch: readonly FromWorker[], onSent: () => void) => void, onStopped: () => void) {
    this.#batcher = new Batcher((batch) => {
      const bytes = batch.reduce(
        (sum, ipc) => sum + MESSAGE_OVERHEAD_BYTES + (ipc[0] === "message" ? ipc[2].length : 0),
        0,
      );
      this.#unsentBytes += bytes;
      send(batch, () => (this.#unsentBytes -= bytes));
    });
    this.#onStopped = onStopped;
  }

  handle(ipc: ToWorker, socket: Socket | undefined): void {
    switch (ipc[0]) {
      case "message": {
        const [, id, bytes, needsAck] = ipc;
        const onWritten = needsAck ? () => this.#batcher.add(["taken", id]) : undefined;
        const call = this.#calls.get(id);
        call?.filter.recordResponse(bytes);
        return void call?.stream.write(bytes, onWritten);
      }
      case "receipts":
        return ipc[1].forEach((id) => this.#repeatAcknowledgement(id));
      case "taken":
        return void this.#calls.get(ipc[1])?.stream.resume();
      case "fail": {
        const [, id, code, message, hint] = ipc;
        this.#calls.get(id)?.fail(new ClusterduckError(code, message, hint === undefined ? {} : { hint }));
        return void this.#calls.delete(id);
      }
      case "connection":
        return this.#accept(socket, ipc[1]);
      case "vouch":
        return this.#setTrusted(ipc[1], ipc[2]);
      case "settings":
        return void this.#configure(ipc[1]);
      case "ping":
        return this.#batcher.add(["pong"]);
      case "stop":
        return void Promise.resolve(this.#server?.close()).then(this.#onStopped);
    }
  }

  /** Resends the last acknowledgement, unless unread messages already prove that the coordinator is alive. */
  #repeatAcknowledgement(id: number): void {
    const call = this.#calls.get(id);
    if (call?.stream.writableLength === 0 && call.filter.lastAcknowledgement !== null)
      call.stream.write(call.filter.lastAcknowledgement);
  }

  async #configure({ material: pems, names, messageBytesMax }: WorkerSettings): Promise<void> {
    const material = await readTlsMaterial(pems, {});
    this.#tlsListeners.notify(material);
    if (this.#server !== null) return;
    const onChange = this.#tlsListeners.add;
    const tls = { config: names, material, wallMs: Date.now, onChange };
    onChange((next) => (tls.material = next));
    const logger = forwardingLogger((...line) => this.#batcher.add(["log", ...line]));
    logRuntimeWarnings(logger);
    this.#server = createRelayServer({
      services: [{ desc: AgentService, handlers: {}, allowedRoles: ["agent"], selfCallable: [] }],
      tls,
      messageBytesMax,
      logger,
      vouchFor: ({ fingerprint }) => this.#trustedFingerprints.has(fingerprint),
      prepareVouch: (certificate) => this.#requestValidation(certificate),
      onCall: (call) => this.#relay(call),
    });
    this.#batcher.add(["ready"]);
  }

  /** @param socket Undefined if it closed while it was being passed to this process. */
  #accept(socket: Socket | undefined, clientHello: Uint8Array): void {
    const onClose = (): void => this.#batcher.add(["closed"]);
    if (socket === undefined) return onClose();
    socket.once("close", onClose).unshift(clientHello);
    this.#server?.take(socket);
  }

  #requestValidation({ identity, fingerprint, notBeforeMs, notAfterMs }: CertificateSummary): Promise<void> {
    const waiting = this.#pendingValidations.get(fingerprint) ?? [];
    this.#pendingValidations.set(fingerprint, waiting);
    this.#batcher.add(["inquiry", { identity, fingerprint, notBeforeMs, notAfterMs }]);
    return new Promise((resolve) => void waiting.push(resolve));
  }

  #setTrusted(fingerprint: string, isTrusted: boolean): void {
    if (isTrusted) this.#trustedFingerprints.add(fingerprint);
    else this.#trustedFingerprints.delete(fingerprint);
    for (const resolve of this.#pendingValidations.get(fingerprint) ?? []) resolve();
    this.#pendingValidations.delete(fingerprint);
  }

  #relay(call: RawCall): void {
    const { signal, ...context } = call.context;
    if (signal.aborted) return;
    if (this.#unsentBytes > UNSENT_BYTES_MAX) return call.fail(busyError());
    const id = ++this.#lastCallId;
    const window = new FlowWindow();
    const filter = new HeartbeatFilter();
    this.#calls.set(id, { filter, ...call });
    this.#batcher.add(["call", id, context]);
    const onAborted = (): void => {
      if (this.#calls.delete(id)) this.#batcher.add(["gone", id, signal.reason === CONNECTION_RESET]);
    };
    call.stream.on("data", (bytes: Uint8Array) => {
      if (bytes.length > WINDOW_BYTES && this.#unsentBytes > UNSENT_BYTES_MAX) {
        call.stream.pause();
        call.fail(busyError());
        return onAborted();
      }
      if (filter.isRepeat(bytes, performance.now())) return this.#heartbeats.add(id);
      const needsAck = window.isFilledBy(bytes);
      if (needsAck) call.stream.pause();
      this.#batcher.add(["message", id, bytes, needsAck]);
    });
    // grpc-js also emits "end" for a broken stream, just before it reports the cancellation.
    call.stream.once("end", () => setImmediate(() => signal.aborted || this.#batcher.add(["end", id])));
    signal.addEventListener("abort", onAborted);
  }
}

function busyError(): ClusterduckError {
  return new ClusterduckError(
    "UNREACHABLE",
    "The coordinator is overloaded and cannot keep up with its agents' messages",
  );
}
