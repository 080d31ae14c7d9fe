/** Lets everything else run that is due: whoever works for long does so in turns. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve));
}
