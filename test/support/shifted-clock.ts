/**
 * Shifts the wall clock of one running program without changing the machine's. The monotonic clock is unaffected, as it
 * is when an operator sets a host's clock.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { until } from "./until.js";

export type ShiftedClock = {
  /** The environment variables to start the program with. */
  readonly env: Readonly<Record<string, string>>;
  /** Sets the offset from the real time, and resolves when the program has applied it. */
  readonly set: (program: { signal(signal: NodeJS.Signals): void }, shiftMs: number) => Promise<void>;
};

const SIGNAL = "SIGUSR2";

/** @param file Passes the offset to the program, which confirms it in `<file>.taken`. */
export function shiftedClock(file: string, initialShiftMs = 0): ShiftedClock {
  const confirmationFile = `${file}.taken`;
  writeFileSync(file, String(initialShiftMs));
  // Runs inside the program, before its own code.
  const code = `
import { readFileSync, writeFileSync } from "node:fs";
const Real = Date;
let shiftMs = ${initialShiftMs};
globalThis.Date = class Date extends Real {
  constructor(...args) {
    if (args.length === 0) super(Real.now() + shiftMs);
    else super(...args);
  }
  static now() {
    return Real.now() + shiftMs;
  }
};
process.on(${JSON.stringify(SIGNAL)}, () => {
  shiftMs = Number(readFileSync(${JSON.stringify(file)}, "utf8"));
  writeFileSync(${JSON.stringify(confirmationFile)}, String(Date.now() - Real.now()));
});
`;
  return {
    env: { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(code)}` },
    set: async (program, shiftMs) => {
      writeFileSync(file, String(shiftMs));
      program.signal(SIGNAL);
      const isApplied = (): boolean =>
        existsSync(confirmationFile) &&
        Math.abs(Number(readFileSync(confirmationFile, "utf8")) - shiftMs) < 1_000;
      await until(isApplied, `the program's clock is ${shiftMs} ms off`);
    },
  };
}
