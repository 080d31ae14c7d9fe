import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { ClusterduckError } from "../errors.js";
import { nextTurn } from "../async/next-turn.js";
import { forkHelper } from "../process/child.js";
import { parseConfigText } from "./load.js";
import type { FileConfig } from "./model.js";
import type { ParseAnswer, ParseQuestion } from "./parse-messages.js";
import { ConfigError } from "./problem.js";

const PROGRAM = import.meta.url.endsWith(".ts") ? "./parse-program.ts" : "./duck-config-parser.js";
/**
 * Shorter texts are read at once: within some milliseconds, and within some ten where each character is a mistake of its own.
 * Characters.
 */
const ASIDE_FROM_LENGTH = 2 * 1024;

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * `parseConfigText` for a program that has to go on meanwhile: a megabyte takes half a second, and a coordinator
 * that stands still for a second or two is no longer taken for the leader. Large texts are read by a process of
 * their own, which takes its garbage with it.
 * @throws ConfigError with every problem at once
 */
export async function parseConfigAside(
  text: string,
  fileName: string,
  env: Environment,
): Promise<FileConfig> {
  // Aliases can make a short text as costly as a long one.
  if (text.length < ASIDE_FROM_LENGTH && !/[\s[,]\*\S/.test(text)) {
    // Several may come at once.
    await nextTurn();
    return parseConfigText(text, fileName, env);
  }
  const answer = await ask({ text, fileName, env: { ...env } });
  switch (answer.kind) {
    case "config":
      return answer.config;
    case "problems":
      throw new ConfigError(fileName, answer.problems);
    case "refused": {
      const { code, message, hint } = answer;
      throw new ClusterduckError(code, message, hint === null ? {} : { hint });
    }
  }
}

/** To start one costs the coordinator some ten milliseconds: it stays for the texts that follow. */
const READER_STAYS_MS = 5_000;

let reader: ChildProcess | null = null;
let dismissal: NodeJS.Timeout | undefined;
/** Settles when the reader has answered all before. */
let answered: Promise<unknown> = Promise.resolve();

function ask(question: ParseQuestion): Promise<ParseAnswer> {
  const answer = answered.then(() => askReader(question));
  answered = answer.catch(() => undefined);
  return answer;
}

async function askReader(question: ParseQuestion): Promise<ParseAnswer> {
  clearTimeout(dismissal);
  const child = (reader ??= startReader());
  child.ref();
  child.channel?.ref();
  const over = new AbortController();
  try {
    const { signal } = over;
    const ended = once(child, "exit", { signal }).then(([code, by]) => {
      const how = code === null ? `was killed by ${by}` : `exited with code ${code}`;
      throw new ClusterduckError(
        "COMMAND_FAILED",
        `Cannot read "${question.fileName}": the parser process ${how}`,
      );
    });
    const said = once(child, "message", { signal }) as Promise<[ParseAnswer]>;
    child.send(question);
    const [answer] = await Promise.race([said, ended]);
    return answer;
  } finally {
    over.abort();
    // Whoever has nothing else to do may end, and the reader then does too.
    child.unref();
    child.channel?.unref();
    dismissal = setTimeout(() => {
      // What is asked before it has ended must not go to it.
      if (reader === child) reader = null;
      child.kill("SIGKILL");
    }, READER_STAYS_MS).unref();
  }
}

function startReader(): ChildProcess {
  const child = forkHelper(new URL(PROGRAM, import.meta.url), {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
    serialization: "advanced",
  });
  child.once("exit", () => {
    if (reader === child) reader = null;
  });
  return child;
}
