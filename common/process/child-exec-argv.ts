/** Node's own options for a program that this one starts: the same, but for the debugger's, whose port is taken. */
export function childExecArgv(): string[] {
  return process.execArgv.filter((word) => !word.startsWith("--inspect"));
}
