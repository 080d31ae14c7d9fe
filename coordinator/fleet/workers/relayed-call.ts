import { ClusterduckError } from "../../../common/errors.js";
import { encodeResponse } from "../../../common/grpc/codec/encode-response.js";
import { decodeRequest } from "../../../common/grpc/codec/decode-request.js";
import { CONNECTION_RESET } from "../../../common/grpc/connection-reset.js";
import { errorForCaller } from "../../../common/grpc/serve-call.js";
import type { CallContext } from "../../../common/grpc/service.js";
import type { Logger } from "../../../common/logging/logger.js";
import { AgentService } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ConnectRequest } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { AgentResponse } from "../agent-link.js";
import { FlowWindow } from "./worker-protocol.js";
import type { Batcher, ToWorker } from "./worker-protocol.js";

/** @param relayed Absent if the coordinator holds the stream itself, without a worker. */
export type ServeAgent = (
  requests: AsyncIterable<ConnectRequest>,
  context: CallContext,
  relayed?: Pick<RelayedCall, "onRepeat">,
) => AsyncIterable<AgentResponse>;

const METHOD = AgentService.method.connect;

/** The coordinator's end of a stream that a worker holds. The handler sees it as an ordinary stream. */
export class RelayedCall {
  /** Set by the handler and called for a repeated heartbeat. Returns whether the last acknowledgement is valid. */
  onRepeat = (): boolean => false;
  readonly #id: number;
  readonly #batcher: Pick<Batcher<ToWorker>, "add">;
  readonly #aborted = new AbortController();
  readonly #unread: { readonly bytes: Uint8Array; readonly needsAck: boolean }[] = [];
  #hasEnded = false;
  #wakeReader = (): void => undefined;
  #wakeWriter = (): void => undefined;

  constructor(id: number, batcher: Pick<Batcher<ToWorker>, "add">) {
    this.#id = id;
    this.#batcher = batcher;
  }

  /** Runs the handler and relays its responses. Resolves when the stream has ended, and never rejects. */
  async run(serve: ServeAgent, context: Omit<CallContext, "signal">, logger: Logger): Promise<void> {
    const { signal } = this.#aborted;
    const window = new FlowWindow();
    try {
      for await (const response of serve(this.#requests(), { signal, ...context }, this)) {
        if (signal.aborted) break;
        const bytes = encodeResponse(METHOD.output, response);
        const needsAck = window.isFilledBy(bytes);
        this.#batcher.add(["message", this.#id, bytes, needsAck]);
        if (needsAck) await new Promise<void>((resolve) => (this.#wakeWriter = resolve));
      }
      throw new ClusterduckError("UNREACHABLE", "The coordinator ended the stream");
    } catch (thrown) {
      if (!signal.aborted) this.fail(errorForCaller(thrown, METHOD, logger));
    }
  }

  receive(bytes: Uint8Array, needsAck: boolean): void {
    this.#unread.push({ bytes, needsAck });
    this.#wakeReader();
  }

  /** The worker has written the message that filled the flow-control window, so sending may resume. */
  taken(): void {
    this.#wakeWriter();
  }

  /** The agent has finished sending. */
  end(): void {
    this.#hasEnded = true;
    this.#wakeReader();
  }

  fail({ code, message, hint }: ClusterduckError): void {
    this.#batcher.add(["fail", this.#id, code, message, hint]);
    this.abort();
  }

  abort(wasReset = false): void {
    this.#aborted.abort(wasReset ? CONNECTION_RESET : undefined);
    this.end();
    this.#wakeWriter();
  }

  async *#requests(): AsyncGenerator<ConnectRequest> {
    while (!this.#aborted.signal.aborted) {
      const next = this.#unread.shift();
      if (next !== undefined) {
        if (next.needsAck) this.#batcher.add(["taken", this.#id]);
        yield decodeRequest(METHOD.input, next.bytes) as ConnectRequest;
      } else if (this.#hasEnded) return;
      else await new Promise<void>((resolve) => (this.#wakeReader = resolve));
    }
  }
}
