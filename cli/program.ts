import { ask } from "../common/process/ask.js";
import { runCli } from "./command-line.js";
import type { CliIo } from "./io.js";

const interrupt = new AbortController();
// Entry point of duckctl. The first Ctrl-C aborts the command; the second kills the process.
process.once("SIGINT", () => interrupt.abort());
// A closed pipe, as in `duckctl ... | head`, is not a failure.
process.stdout.on("error", (error: NodeJS.ErrnoException) => process.exit(error.code === "EPIPE" ? 0 : 1));

const io: CliIo = {
  out: (data) => process.stdout.write(data),
  err: (data) => process.stderr.write(data),
  clear: () => void (process.stdout.isTTY && process.stdout.write("\u001b[H\u001b[2J")),
  env: process.env,
  isTerminal: process.stdout.isTTY,
  hasColours: process.stdout.isTTY && process.stdout.hasColors() && !process.env["NO_COLOR"],
  width: process.stdout.columns,
  prompt:
    process.stdin.isTTY && process.stderr.isTTY ? (question) => ask(question, () => interrupt.abort()) : null,
  readInput,
  signal: interrupt.signal,
  nowMs: () => Date.now(),
};

process.exitCode = await runCli(process.argv.slice(2), io);

async function readInput(): Promise<Buffer> {
  const { assertConfigSize } = await import("../common/config/files/read-file.js");
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    assertConfigSize("standard input", bytes);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
