import type { Socket } from "node:net";
import type { ProbeFinding } from "../check.js";
import { PASSED, type Reading } from "./dialogue.js";
import { readMysql } from "./mysql.js";
import { readTextGreeting } from "./text-protocols.js";

const RECEIVED_BYTES_MAX = 16 * 1024;

export type Greeting = { readonly finding: ProbeFinding; readonly restMs: number };

/** `nothing`: the server does not greet in a protocol that we know. `interrupted`: this connection did not tell. */
export type Heard = Greeting | "nothing" | "interrupted";

type Callbacks = {
  /** The check has sent a login, and waits for the response. Called at most once. */
  readonly onLogin: () => void;
  /** Called once, at the latest on close. */
  readonly onHeard: (heard: Heard) => void;
};

/** Conducts the dialogue that a server starts, and then closes our side. */
export function answerGreeting(socket: Socket, mysqlUser: string, { onLogin, onHeard }: Callbacks): void {
  let received = Buffer.alloc(0);
  let sentCount = 0;
  let isOver = false;
  const conclude = (heard: Heard): void => {
    if (isOver) return;
    isOver = true;
    onHeard(heard);
  };
  socket.on("data", (chunk: Buffer) => {
    if (isOver) return;
    received = Buffer.concat([received, chunk]);
    const reading = received.length > RECEIVED_BYTES_MAX ? "unknown" : read(received, mysqlUser, socket);
    if (reading === "unknown") conclude("nothing");
    if (typeof reading === "string") return;
    const { replies, finding, restMs = 0 } = reading;
    if (socket.writable) for (const reply of replies.slice(sentCount)) socket.write(reply);
    const isOpen = finding === null && socket.writable;
    if (isOpen && sentCount === 0) onLogin();
    sentCount = replies.length;
    if (isOpen) return;
    socket.end();
    conclude({ finding: finding ?? PASSED, restMs });
  });
  // A proxy in front of a stopped server closes without a greeting too, but it does not wait for us to close.
  socket.prependListener("end", () => conclude(socket.writableEnded ? "nothing" : "interrupted"));
  socket.on("close", () => conclude("interrupted"));
}

function read(received: Buffer, mysqlUser: string, { writableEnded }: Socket): Reading {
  const mysql = readMysql(received, mysqlUser);
  if (mysql !== "unknown") return mysql;
  const text = readTextGreeting(received);
  // After our close, an error may be the response of a server that has waited for a request.
  return writableEnded && typeof text === "object" && text.finding !== PASSED ? "unknown" : text;
}
