/**
 * Ends the connections of a `tcp` check that sends nothing in the way that the server expects. Some servers speak first,
 * and punish a client that hangs up on them. A check cannot know which kind it watches, and must not wait for a server
 * that waits for the client. So it listens in the background, and waits only for a server that has greeted before.
 */
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import type { Clock } from "../../../common/async/clock.js";
import { afterPendingInput } from "../../../common/async/deadline.js";
import type { ProbeFinding } from "../check.js";
import { answerGreeting, type Greeting, type Heard } from "./answer-greeting.js";
import { PASSED } from "./dialogue.js";
import { awaitsLogin, delaysLogins, trackLogin } from "./pending-logins.js";

/** How long a new server may greet before we close our side. Short, because it may serve one client at a time. */
const FIRST_PATIENCE_MS = 100;
/** The same for a server that has greeted before: the default of MySQL's `connect_timeout`. */
const KNOWN_PATIENCE_MS = 10_000;
/** How long to read after closing our side. To the server, that is a closed connection. */
const LINGER_MS = 60_000;
/** One run in this many listens to a silent server again, in case another program has taken its address. */
const LISTEN_EVERY_RUNS = 10;
/** A run waits for a known server's greeting for this share of its timeout, well before it becomes overdue. */
const WAIT_SHARE = 1 / 20;
const WAIT_MAX_MS = 100;
const GREETERS_MAX = 10_000;

const DELAYED: ProbeFinding = {
  outcome: "passed",
  warnings: [
    "MySQL delays the check's denied logins, so the node is checked less often. Create an account without a password or privileges, and set mysql_user in the check",
  ],
};

/** The latest greeting of each server that greets. Shared, because probes and reloads create new checks. */
const greeters = new Map<string, Greeting>();

export type ListenerOptions = {
  /** Identifies the server and how the check connects to it. */
  readonly key: string;
  readonly mysqlUser: string;
  readonly timeoutMs: number;
  readonly clock: Clock;
};

/** A connection on which the listener answers a greeting. The caller calls one of the two functions. */
export type Hearing = {
  /** Leaves the connection to the listener. Resolves to the finding of this greeting, or else of the last one. */
  readonly finish: (signal: AbortSignal) => Promise<ProbeFinding>;
  readonly abandon: () => void;
};

export class GreetingListener {
  readonly #options: ListenerOptions;
  /** Null until the server has shown that it waits for the client. */
  #runsToSkip: number | null = null;
  /** Connections that wait for a greeting in the background. */
  #waitingCount = 0;

  constructor(options: ListenerOptions) {
    this.#options = options;
  }

  /** Call when a run fails, because the server may come back as another program. */
  reset(): void {
    this.#runsToSkip = null;
  }

  /** Whether the server must still be left alone, this long after a run that passed. */
  needsRest(sincePassMs: number): boolean {
    const { key, clock } = this.#options;
    return awaitsLogin(key, clock) || sincePassMs < (greeters.get(key)?.restMs ?? 0);
  }

  /** Call as soon as the socket has connected. Null if there is no need to listen. */
  listen(socket: Socket): Hearing | null {
    const { key, mysqlUser, timeoutMs, clock } = this.#options;
    if (!greeters.has(key) && (this.#waitingCount > 0 || this.#skipsRun())) return null;
    let isOver = false;
    let onOver = (): void => {};
    let endLogin: (() => void) | null = null;
    answerGreeting(socket, mysqlUser, {
      onLogin: () => {
        endLogin = trackLogin(key, socket, clock);
        if (!greeters.has(key)) this.#record({ finding: PASSED, restMs: 0 });
      },
      onHeard: (heard) => {
        isOver = true;
        endLogin?.();
        this.#record(heard);
        onOver();
      },
    });
    const abandon = (): void => (isOver || !greeters.has(key) ? void socket.destroy() : discard(socket));
    // After a greeting, the server closes first. Unread data would turn our close into a reset.
    const close = (): void => (greeters.has(key) ? hangUp(socket, timeoutMs) : void socket.destroy());
    const finish = async (signal: AbortSignal): Promise<ProbeFinding> => {
      socket.unref();
      if (isOver) close();
      else {
        const ended = new Promise<void>((resolve) => {
          onOver = () => {
            this.#waitingCount -= 1;
            close();
            resolve();
          };
        });
        // A login has its own deadline.
        const giveUp = (idleMs: number, end: () => void): void =>
          afterIdle(socket, idleMs, () => endLogin === null && end());
        if (this.#waitingCount++ > 0) giveUp(timeoutMs, abandon);
        else giveUp(this.#patienceMs(), () => hangUp(socket, LINGER_MS));
        if (greeters.has(key)) await this.#wait(ended, signal);
      }
      const finding = greeters.get(key)?.finding ?? PASSED;
      return finding.outcome === "passed" && delaysLogins(key) ? DELAYED : finding;
    };
    return { finish, abandon };
  }

  #patienceMs(): number {
    if (greeters.has(this.#options.key)) return KNOWN_PATIENCE_MS;
    return this.#runsToSkip === null ? FIRST_PATIENCE_MS : 1;
  }

  #skipsRun(): boolean {
    if (this.#runsToSkip === null || this.#runsToSkip === 0) return false;
    this.#runsToSkip -= 1;
    return true;
  }

  #record(heard: Heard): void {
    if (heard === "interrupted") return;
    const { key } = this.#options;
    greeters.delete(key);
    this.#runsToSkip = heard === "nothing" ? LISTEN_EVERY_RUNS - 1 : null;
    if (heard !== "nothing") greeters.set(key, heard);
    const [oldest = ""] = greeters.keys();
    if (greeters.size > GREETERS_MAX) greeters.delete(oldest);
  }

  #wait(ended: Promise<void>, signal: AbortSignal): Promise<void> {
    const { clock, timeoutMs } = this.#options;
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        signal.removeEventListener("abort", wake);
        resolve();
      };
      const cancel = clock.deadline(Math.min(WAIT_MAX_MS, timeoutMs * WAIT_SHARE), wake);
      signal.addEventListener("abort", wake);
      void ended.then(wake);
    });
  }
}

function hangUp(socket: Socket, lingerMs: number): void {
  afterIdle(socket.end(), lingerMs, () => socket.destroy());
}

/** Replaces the socket's timer, which never keeps the process alive. */
function afterIdle(socket: Socket, idleMs: number, callback: () => void): void {
  socket.removeAllListeners("timeout");
  socket.setTimeout(idleMs, () => afterPendingInput(callback));
}

/** Resets a connection in the backlog of a hung server. MySQL would count a closed one against us when it resumes. */
function discard(socket: Socket): void {
  const isPlainTcp = !(socket instanceof TLSSocket) && socket.remotePort !== undefined;
  if (isPlainTcp && socket.writable) socket.resetAndDestroy();
  else socket.destroy();
}
