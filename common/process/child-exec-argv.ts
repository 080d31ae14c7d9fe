/** The Node.js options for a child process: this process's, without the debugger, whose port is in use. */
export function childExecArgv(): string[] {
  return process.execArgv.filter((option) => !option.startsWith("--inspect"));
}
