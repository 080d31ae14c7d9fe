import type { Writable } from "node:stream";

/** Resolves when the message has been flushed or the call has ended. Awaiting it gives back pressure. */
export function writeOne(call: Pick<Writable, "write">, bytes: Buffer, ended: AbortSignal): Promise<void> {
  if (ended.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const done = () => {
      ended.removeEventListener("abort", done);
      resolve();
    };
    ended.addEventListener("abort", done);
    // grpc-js does not call back once the call has ended.
    call.write(bytes, done);
  });
}
