import { AsyncLocalStorage } from "node:async_hooks";

/** How much of the beginning of one call's output is captured. */
const CAPTURED_CHARS = 4 * 1024;

type OutputListener = (text: string) => void;

let listeners: AsyncLocalStorage<OutputListener> | undefined;

/** Runs `call`, and copies what it prints to `onOutput`. Concurrent calls, which may check other clusters, stay out. */
export function captureOutput<Result>(call: () => Result, onOutput: OutputListener): Result {
  let remaining = CAPTURED_CHARS;
  listeners ??= interceptWrites();
  return listeners.run((text) => {
    if (remaining < 0 || text === "") return;
    onOutput(text.length > remaining ? `${text.slice(0, remaining)}\n[...]\n` : text);
    remaining -= text.length;
  }, call);
}

function interceptWrites(): AsyncLocalStorage<OutputListener> {
  const storage = new AsyncLocalStorage<OutputListener>();
  for (const stream of [process.stdout, process.stderr]) {
    const write = stream.write.bind(stream) as (...args: readonly unknown[]) => boolean;
    stream.write = (chunk: string | Uint8Array, ...rest: readonly unknown[]): boolean => {
      storage.getStore()?.(Buffer.from(chunk).toString());
      return write(chunk, ...rest);
    };
  }
  return storage;
}
