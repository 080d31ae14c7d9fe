import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { ClusterduckError } from "../errors.js";
import { nextTurn } from "../async/next-turn.js";
import { forkHelper } from "../process/child.js";
import { parseConfigText } from "./load.js";
import type { FileConfig } from "./model.js";
import type { ParseResponse, ParseRequest } from "./parse-program.js";
import { ConfigError } from "./problems/problem.js";
import type { Environment } from "./yaml/expand.js";
import { serialQueue } from "../async/serial-queue.js";

const PROGRAM = import.meta.url.endsWith(".ts") ? "./parse-program.ts" : "./duck-config-parser.js";
/** Shorter texts (in characters) are parsed in this process, which takes tens of milliseconds at worst. */
const OFFLOAD_LENGTH_MIN = 2 * 1024;

/**
 * `parseConfigText` without blocking the event loop: a megabyte takes half a second, and a leader that stalls for a
 * second or two loses its leadership. Large texts go to a child process, which also isolates the garbage.
 * @throws ConfigError that lists all problems
 */
export async function parseConfigAsync(
  text: string,
  fileName: string,
  env: Environment,
): Promise<FileConfig> {
  // Aliases can make a short text as costly as a long one.
  if (text.length < OFFLOAD_LENGTH_MIN && !/[\s[,]\*\S/.test(text)) {
    // Yield, so that a burst of small texts does not block the event loop.
    await nextTurn();
    return parseConfigText(text, fileName, env);
  }
  const request = { text, fileName, env: { ...env } };
  const response = await enqueue(() => sendToParser(request));
  if (response.kind === "config") return response.config;
  if (response.kind === "problems") throw new ConfigError(fileName, response.problems);
  throw new ClusterduckError(response.code, response.message, response.hint ?? undefined);
}

/** Starting the parser costs about ten milliseconds, so it is kept for later requests. */
const PARSER_IDLE_MS = 5_000;

let parser: ChildProcess | null = null;
let idleTimer: NodeJS.Timeout | undefined;
/** The parser handles one request at a time. */
const enqueue = serialQueue();

async function sendToParser(request: ParseRequest): Promise<ParseResponse> {
  clearTimeout(idleTimer);
  const child = (parser ??= startParser());
  child.ref();
  child.channel?.ref();
  const cleanup = new AbortController();
  try {
    const { signal } = cleanup;
    const exited = once(child, "exit", { signal }).then(([code, exitSignal]) => {
      const outcome = code === null ? `was killed by ${exitSignal}` : `exited with code ${code}`;
      throw new ClusterduckError(
        "COMMAND_FAILED",
        `Cannot read "${request.fileName}": the parser process ${outcome}`,
      );
    });
    const received = once(child, "message", { signal }) as Promise<[ParseResponse]>;
    child.send(request);
    const [response] = await Promise.race([received, exited]);
    return response;
  } finally {
    cleanup.abort();
    // An idle parser must not keep this process alive. It exits when this process does.
    child.unref();
    child.channel?.unref();
    idleTimer = setTimeout(() => {
      // A request that arrives before the process has exited must start a new one.
      if (parser === child) parser = null;
      child.kill("SIGKILL");
    }, PARSER_IDLE_MS).unref();
  }
}

function startParser(): ChildProcess {
  const child = forkHelper(new URL(PROGRAM, import.meta.url), {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
    serialization: "advanced",
  });
  child.once("exit", () => {
    if (parser === child) parser = null;
  });
  return child;
}
