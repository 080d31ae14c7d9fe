import type { Socket } from "node:net";
import type { TcpExpectation, TcpOptions } from "../../common/config/checks/tcp.js";
import { payloadBytes } from "../../common/config/checks/tcp-payload.js";
import { Pattern } from "../../common/text/pattern.js";

/** One step of the send/expect conversation of a `tcp` check. */
export type TcpStep =
  | { readonly kind: "send"; readonly bytes: Buffer }
  | {
      readonly kind: "expect";
      readonly text: string;
      /** Returns the offset after the match, or -1 if there is no match yet. */
      readonly find: (received: Buffer) => number;
    };

export type ConversationEnd =
  | { readonly kind: "done" }
  | { readonly kind: "mismatch" | "closed"; readonly detail: string }
  | { readonly kind: "error"; readonly error: Error };

/** An expected response must match within this many bytes. Further bytes are dropped. */
const MAX_RECEIVED_BYTES = 64 * 1024;
const SHOWN_CHARACTERS = 120;

/** The steps that the options describe. Empty if the check only connects. */
export function tcpStepsOf(options: TcpOptions): readonly TcpStep[] {
  const { send, expect } = options;
  const flow = options.flow ?? [
    ...(send === undefined ? [] : [{ send }]),
    ...(expect === undefined ? [] : [{ expect }]),
  ];
  return flow.map((step) =>
    "send" in step ? { kind: "send", bytes: payloadBytes(step.send) } : expectStep(step.expect),
  );
}

/** Runs the steps on a connected socket. Never rejects. To abort, the caller destroys the socket. */
export function runConversation(socket: Socket, steps: readonly TcpStep[]): Promise<ConversationEnd> {
  return new Promise((resolve) => {
    let received = Buffer.alloc(0);
    let stepIndex = 0;
    const finish = (end: ConversationEnd): void => {
      socket.off("data", onData).off("error", onError).off("close", onClose);
      resolve(end);
    };
    const describeMismatch = (): string => {
      const step = steps[stepIndex];
      return step?.kind === "expect" ? `expected ${step.text}, received ${formatBytes(received)}` : "";
    };
    const advance = (): void => {
      for (let step = steps[stepIndex]; step !== undefined; step = steps[++stepIndex]) {
        if (step.kind === "send") {
          socket.write(step.bytes);
          continue;
        }
        const end = step.find(received);
        if (end === -1) {
          if (received.length >= MAX_RECEIVED_BYTES) finish({ kind: "mismatch", detail: describeMismatch() });
          return;
        }
        received = received.subarray(end);
      }
      finish({ kind: "done" });
    };
    const onData = (chunk: Buffer): void => {
      received = Buffer.concat([received, chunk]).subarray(0, MAX_RECEIVED_BYTES);
      advance();
    };
    const onError = (error: Error): void => finish({ kind: "error", error });
    const onClose = (): void => {
      // An unexpected response followed by a close is a mismatch, not a lost connection.
      const hasResponded = received.length > 0;
      const detail = describeMismatch() || "the server closed the connection";
      finish({ kind: hasResponded ? "mismatch" : "closed", detail });
    };
    socket.on("data", onData).on("error", onError).on("close", onClose);
    advance();
  });
}

function expectStep(expected: TcpExpectation): TcpStep {
  if (typeof expected === "object" && "regex" in expected) {
    const pattern = new Pattern(expected.regex);
    return {
      kind: "expect",
      text: `/${expected.regex}/`,
      find: (received) => findPattern(received, pattern),
    };
  }
  const bytes = payloadBytes(expected);
  const text = typeof expected === "string" ? formatBytes(bytes) : `the bytes ${expected.hex}`;
  return { kind: "expect", text, find: (received) => findBytes(received, bytes) };
}

function findBytes(received: Buffer, wanted: Buffer): number {
  const at = received.indexOf(wanted);
  return at === -1 ? -1 : at + wanted.length;
}

function findPattern(received: Buffer, pattern: Pattern): number {
  const text = received.toString("utf8");
  const end = pattern.matchEnd(text);
  return end === -1 ? -1 : Math.min(received.length, Buffer.byteLength(text.slice(0, end)));
}

function formatBytes(bytes: Buffer): string {
  if (bytes.length === 0) return "nothing";
  const text = JSON.stringify(bytes.subarray(0, SHOWN_CHARACTERS).toString("utf8"));
  return bytes.length > SHOWN_CHARACTERS ? `${text}…` : text;
}
