import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { DATA_PARENT } from "./data-parent.js";
import { freePort } from "./free-port.js";
import { needProgram } from "./needs.js";

export type RedisProgram = "redis-server" | "valkey-server";

export type RedisServerOptions = {
  /** Default: redis-server. */
  readonly program?: RedisProgram;
  /** Default: a free port. Set it to restart a server on its previous port. */
  readonly port?: number;
  /** Directives as in redis.conf: `{ maxmemory: "1mb", save: "" }`; a list repeats the directive. */
  readonly config?: Readonly<Record<string, string | readonly string[]>>;
  /** A file for CONFIG REWRITE. It is read before `config`. */
  readonly configFile?: string;
  /** Data directory to use and keep; default: a temporary one that `stop` removes. */
  readonly dir?: string;
  /**
   * `answering` (default) waits for any reply to PING, even -LOADING or -NOAUTH. `ready` waits until loading is done.
   */
  readonly waitFor?: "answering" | "ready";
};

export type RedisServer = {
  readonly port: number;
  readonly pid: number;
  /** `127.0.0.1:port` */
  readonly addr: string;
  readonly dir: string;
  /** Unix socket of the same server. */
  readonly socketPath: string;
  /** Sends a signal. For SIGKILL and SIGTERM, also waits for the exit. */
  kill(signal: NodeJS.Signals): Promise<void>;
  /** Kills the server if it is still running, and removes its temporary directory. Idempotent. */
  stop(): Promise<void>;
};

const START_ATTEMPTS = 5;
const START_TIMEOUT_MS = 10_000;

/** Starts a redis-server on loopback, without persistence unless `config` asks for it. */
export async function startRedis(options: RedisServerOptions = {}): Promise<RedisServer> {
  needProgram(options.program ?? "redis-server");
  const dir = options.dir ?? (await mkdtemp(join(DATA_PARENT, "duck-redis-")));
  const removeDir = async (): Promise<void> => {
    if (options.dir === undefined) await rm(dir, { recursive: true, force: true, maxRetries: 20 });
  };
  for (let attempt = 1; ; attempt++) {
    const port = options.port ?? (await freePort());
    const socketPath = join(dir, "redis.sock");
    const { child, output } = launch(port, socketPath, dir, options);
    const hasStarted = await waitUntilUp(child, port, options.waitFor ?? "answering");
    if (hasStarted && child.pid !== undefined) {
      return toRedisServer({ child, pid: child.pid, port, dir, socketPath, removeDir });
    }
    await killChild(child);
    // Another process may have taken the port between our check and the server's bind.
    const isTaken = output().includes("Address already in use");
    if (!isTaken || options.port !== undefined || attempt === START_ATTEMPTS) {
      await removeDir();
      throw new Error(`redis-server did not start on port ${port}:\n${output()}`);
    }
  }
}

function launch(
  port: number,
  socketPath: string,
  dir: string,
  { program = "redis-server", config, configFile }: RedisServerOptions,
): { child: ChildProcess; output: () => string } {
  const defaults = {
    port: String(port),
    bind: "127.0.0.1",
    unixsocket: socketPath,
    dir,
    save: "",
    daemonize: "no",
    "enable-debug-command": "yes",
    // By default a primary waits 5 s for more replicas before each full sync.
    "repl-diskless-sync-delay": "0",
  };
  const lines = Object.entries({ ...defaults, ...config }).flatMap(([name, value]) =>
    (typeof value === "string" ? [value] : value).map((one) => `${name} ${one === "" ? '""' : one}`),
  );
  const child = spawn(program, configFile === undefined ? ["-"] : [configFile, "-"], {
    stdio: ["pipe", "pipe", "pipe"],
  });
  let text = "";
  const appendOutput = (chunk: Buffer): void => {
    text = (text + chunk.toString()).slice(-4_000);
  };
  child.stdout.on("data", appendOutput);
  child.stderr.on("data", appendOutput);
  child.on("error", (error) => appendOutput(Buffer.from(error.message)));
  child.stdin.on("error", () => undefined);
  child.stdin.end(`${lines.join("\n")}\n`);
  return { child, output: () => text };
}

async function waitUntilUp(
  child: ChildProcess,
  port: number,
  waitFor: "answering" | "ready",
): Promise<boolean> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (performance.now() < deadline && !hasExited(child)) {
    const reply = await ping(port);
    // The reply may come from another process on this port. In that case the child exits, so check it again.
    if (reply !== undefined && !(waitFor === "ready" && reply.startsWith("-LOADING"))) {
      await delay(5);
      if (!hasExited(child)) return true;
    }
    await delay(10);
  }
  return false;
}

function ping(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ port, host: "127.0.0.1" });
    socket.setTimeout(500, () => socket.destroy());
    socket.once("connect", () => socket.write("PING\r\n"));
    socket.once("data", (chunk) => {
      resolve(chunk.toString());
      socket.destroy();
    });
    socket.once("error", () => resolve(undefined));
    socket.once("close", () => resolve(undefined));
  });
}

function toRedisServer(server: {
  child: ChildProcess;
  pid: number;
  port: number;
  dir: string;
  socketPath: string;
  removeDir: () => Promise<void>;
}): RedisServer {
  const { child, pid, port, dir, socketPath, removeDir } = server;
  return {
    port,
    pid,
    dir,
    socketPath,
    addr: `127.0.0.1:${port}`,
    kill: async (signal) => {
      const exited = hasExited(child) ? Promise.resolve() : once(child, "exit");
      child.kill(signal);
      if (signal === "SIGKILL" || signal === "SIGTERM") await exited;
    },
    stop: async () => {
      await killChild(child);
      await removeDir();
    },
  };
}

/** SIGKILL works on a stopped process too. */
async function killChild(child: ChildProcess): Promise<void> {
  if (hasExited(child) || child.pid === undefined) return;
  const exited = once(child, "exit");
  child.kill("SIGKILL");
  await exited;
}

function hasExited(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null || child.pid === undefined;
}
