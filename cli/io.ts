/** The terminal and the environment, injected so that tests can replace them. */
export type CliIo = {
  /** Writes data to standard output. */
  readonly out: (text: string) => void;
  /** Writes prompts, progress, warnings and errors to standard error. */
  readonly err: (text: string) => void;
  /** Clears the screen. Does nothing if the output is not a terminal. */
  readonly clear: () => void;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Whether standard output is a terminal. */
  readonly isTerminal: boolean;
  readonly hasColours: boolean;
  /** Terminal width in columns. */
  readonly width: number;
  /** Prompts the user and returns the line that was typed. The member is null if the session is not interactive. */
  readonly prompt: ((question: string) => Promise<string>) | null;
  /** Reads all of standard input. Rejects if it exceeds the size limit for a configuration. */
  readonly readInput: () => Promise<string | Buffer>;
  /** Aborted by Ctrl-C. */
  readonly signal: AbortSignal;
  readonly nowMs: () => number;
};

/** Discards all output. For code that only inspects the command tree, and as a base for tests. */
export const SILENT_IO: CliIo = {
  out: () => undefined,
  err: () => undefined,
  clear: () => undefined,
  env: {},
  isTerminal: false,
  hasColours: false,
  width: 80,
  prompt: null,
  readInput: async () => "",
  signal: new AbortController().signal,
  nowMs: () => 0,
};
