/** The port on which HAProxies ask this agent about nodes. Source: HAProxy's configuration manual, "agent-check". */
import { once } from "node:events";
import { createServer } from "node:net";
import type { Socket } from "node:net";
import { systemClock } from "../../common/async/clock.js";
import type { ListenConfig } from "../../common/config/model.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { OwnWord } from "./local-verdict.js";

/** Longer than any node's name; HAProxy sends it at once. */
const QUESTION_BYTES_MAX = 512;
const QUESTION_TIMEOUT_MS = 2_000;
/** Beyond it the connection that has waited longest goes: HAProxy's own never wait, and strangers cannot shut it out. */
const CONNECTIONS_MAX = 256;

/**
 * Answers lines of the form `CLUSTER/ADDRESS`. Anybody may ask, and learns one word.
 * @throws ClusterduckError LISTEN_FAILED
 */
export async function serveAgentCheck(
  { host, port }: ListenConfig,
  wordOn: (nodeKey: string) => OwnWord,
): Promise<{ readonly port: number; close(): Promise<void> }> {
  const waiting = new Set<Socket>();
  const server = createServer((socket) => {
    const [oldest] = waiting;
    if (waiting.size >= CONNECTIONS_MAX) oldest?.destroy();
    waiting.add(socket);
    const cancel = systemClock.deadline(QUESTION_TIMEOUT_MS, () => socket.destroy());
    socket.once("close", () => {
      cancel();
      waiting.delete(socket);
    });
    socket.on("error", () => socket.destroy());
    let question = "";
    socket.on("data", (chunk) => {
      question += chunk.toString("latin1");
      const end = question.indexOf("\n");
      if (end >= 0) socket.end(answerOf(wordOn(question.slice(0, end).trim())));
      else if (question.length > QUESTION_BYTES_MAX) socket.destroy();
    });
  });
  try {
    server.listen({ host, port });
    await once(server, "listening");
  } catch (cause) {
    throw new ClusterduckError(
      "LISTEN_FAILED",
      `Cannot listen on ${host}:${port} for HAProxy's agent checks: ${messageOf(cause)}`,
      { cause, hint: "Set another address with `agent: {agent_check: HOST:PORT}`" },
    );
  }
  const address = server.address();
  return {
    port: typeof address === "object" && address !== null ? address.port : port,
    close: async () => {
      if (!server.listening) return;
      const closed = once(server, "close");
      server.close();
      for (const socket of waiting) socket.destroy();
      await closed;
    },
  };
}

/**
 * Never "ready", "drain", "maint" or a weight: those would undo what the tier or a person has set. An empty line
 * leaves the server as it is.
 */
function answerOf(word: OwnWord): string {
  switch (word.kind) {
    case "up":
      return "up\n";
    case "down":
      return `down # ${word.reason}\n`;
    case "hold":
      return "\n";
  }
}
