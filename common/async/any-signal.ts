/**
 * Runs `work` with a signal that aborts when any of `signals` does. Use this instead of AbortSignal.any if a signal is
 * long-lived: in Node.js 20 that signal retains every signal derived from it.
 */
export async function withAnySignal<Result>(
  signals: readonly AbortSignal[],
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const combined = new AbortController();
  const abort = (): void => combined.abort(signals.find(({ aborted }) => aborted)?.reason);
  if (signals.some(({ aborted }) => aborted)) abort();
  for (const signal of signals) signal.addEventListener("abort", abort, { once: true });
  try {
    return await work(combined.signal);
  } finally {
    for (const signal of signals) signal.removeEventListener("abort", abort);
  }
}
