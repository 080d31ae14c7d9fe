/** The terminal and the environment, as arguments, so that a test stands in for both. */
export type CliIo = {
  /** Data. */
  readonly out: (text: string) => void;
  /** Everything else. */
  readonly err: (text: string) => void;
  /** Empties the terminal; does nothing where there is none. */
  readonly clear: () => void;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Whether a person reads the data as it comes. */
  readonly isTerminal: boolean;
  readonly hasColours: boolean;
  /** Width of the terminal, columns. */
  readonly width: number;
  /** Asks one question; null where nobody can answer. */
  readonly ask: ((question: string) => Promise<string>) | null;
  /** Everything on standard input. Rejects if that is more than a configuration may have. */
  readonly readInput: () => Promise<string | Buffer>;
  /** Aborts at Ctrl-C. */
  readonly signal: AbortSignal;
  readonly nowMs: () => number;
};

/** Nobody is there: for who only looks at the commands, and as a beginning for tests. */
export const SILENT_IO: CliIo = {
  out: () => undefined,
  err: () => undefined,
  clear: () => undefined,
  env: {},
  isTerminal: false,
  hasColours: false,
  width: 80,
  ask: null,
  readInput: async () => "",
  signal: new AbortController().signal,
  nowMs: () => 0,
};
