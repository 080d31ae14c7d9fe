/** Opens the standard input and marker file that a server inherits. In /proc they show how a process was started. */
import { closeSync, constants, lstatSync, openSync, rmSync } from "node:fs";
import { join } from "node:path";
import { openFileOf } from "../../common/process/processes.js";
import { tryOr } from "../../common/errors.js";

/** The marker file's descriptor. It is high because shell scripts and Node.js reuse or close the low numbers. */
const MARKER_FD = 41;

export type InheritedFiles = {
  readonly stdio: ("ignore" | "inherit" | number)[];
  readonly close: () => void;
};

export function openInheritedFiles(
  dir: string,
  marker: string,
  output: "inherit" | "ignore",
): InheritedFiles {
  const input = openSync("/dev/null", "r+");
  const fd = openMarker(join(dir, marker));
  return {
    stdio: [input, output, output, ...Array.from({ length: MARKER_FD - 3 }, () => "ignore" as const), fd],
    close: () => {
      closeSync(input);
      if (fd !== "ignore") closeSync(fd);
    },
  };
}

/** Whether the process inherited the marker file. Daemons such as Redis overwrite their environment, but keep files. */
export function holdsMarker(pid: number, marker: string): boolean {
  return openFileOf(pid, MARKER_FD).includes(marker);
}

/**
 * Whether a shell's child is its foreground command. That one inherits our writable /dev/null as its standard input,
 * whereas a shell opens /dev/null read-only for `command &`. The mode of the link in /proc shows the difference.
 */
export function isInForeground(pid: number): boolean {
  return tryOr(() => (lstatSync(`/proc/${pid}/fd/0`).mode & constants.S_IWUSR) !== 0, false);
}

function openMarker(path: string): number | "ignore" {
  try {
    const fd = openSync(path, constants.O_RDONLY | constants.O_CREAT);
    rmSync(path);
    return fd;
  } catch {
    // A full disk must not keep the server from starting.
    return "ignore";
  }
}
