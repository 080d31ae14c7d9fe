import { readFileSync } from "node:fs";
import { systemClock } from "../../../../common/async/clock.js";
import { openLoopbackCanary } from "./loopback-canary.js";
import type { OverloadSignals } from "./overload.js";

/** The overload signals that come from the host. The scheduler measures the others itself. */
export type HostLoad = Pick<OverloadSignals, "cpuPressure" | "canaryMs">;

export interface HostLoadSource {
  /** Called about once per second. Must not block. */
  sample(): HostLoad;
  close(): void;
}

const PRESSURE_FILE = "/proc/pressure/cpu";

/** Samples this host's CPU pressure and loopback round-trip time. */
export function createHostLoadSource(): HostLoadSource {
  const canary = openLoopbackCanary(() => systemClock.monotonicMs());
  return {
    sample: () => ({ cpuPressure: readCpuPressure(), canaryMs: canary.sample(systemClock.monotonicMs()) }),
    close: () => canary.close(),
  };
}

function readCpuPressure(): number {
  try {
    return parseCpuPressure(readFileSync(PRESSURE_FILE, "utf8"));
  } catch {
    // The file is missing on kernels before 4.20 and with psi=0.
    return -1;
  }
}

/** The percentage of the last ten seconds in which some task waited for a CPU, or -1 if it is missing. */
export function parseCpuPressure(text: string): number {
  const match = /^some avg10=(\d+(?:\.\d+)?)/m.exec(text);
  return match === null ? -1 : Number(match[1]);
}
