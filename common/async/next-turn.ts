/** Yields to the event loop. Long computations await this so that they do not block I/O and timers. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve));
}
