import { constants } from "node:os";

export type StopSignal = "SIGTERM" | "SIGINT";

export type SignalHandlers = {
  /** Called at the first SIGTERM or SIGINT, to shut down gracefully. */
  readonly onStop: (signal: StopSignal) => void;
  /** Called at SIGHUP. If omitted, SIGHUP is ignored. */
  readonly onReload?: () => void;
  /** Called at the second stop signal, to exit immediately. Default: process.exit. */
  readonly exit?: (code: number) => void;
};

/** Installs a daemon's signal handlers. The returned function removes them. */
export function handleSignals(handlers: SignalHandlers): () => void {
  const exit = handlers.exit ?? ((code: number) => process.exit(code));
  let isStopping = false;
  const onStop = (signal: StopSignal) => {
    // The shell's convention: 130 for SIGINT, 143 for SIGTERM.
    if (isStopping) return exit(128 + constants.signals[signal]);
    isStopping = true;
    handlers.onStop(signal);
  };
  const onHangUp = () => handlers.onReload?.();
  process.on("SIGTERM", onStop).on("SIGINT", onStop).on("SIGHUP", onHangUp);
  return () => {
    process.off("SIGTERM", onStop).off("SIGINT", onStop).off("SIGHUP", onHangUp);
  };
}
