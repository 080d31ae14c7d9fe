import { once } from "node:events";
import { connect } from "node:net";
import { fileURLToPath } from "node:url";

import { freePort } from "../../support/free-port.js";
import { startRedis } from "../../support/redis-server.js";
import { startProgram } from "./program.js";
import type { BenchProcess } from "./program.js";

/** kill: SIGKILL. stop: SIGSTOP, so the port stays open but never responds. refuse: the process closes its port. */
export type ServiceFault = "kill" | "stop" | "refuse";
export const SERVICE_FAULTS = ["kill", "stop", "refuse"] as const;

/** A real service with fault injection. Times are on this process's `performance.now()` clock. */
export type FaultyService = {
  readonly port: number;
  /** Injects the fault and returns the time just before the injection. */
  readonly injectFault: (fault: ServiceFault) => Promise<number>;
  /** Undoes the fault and returns the time at which the service works again. */
  readonly recover: (fault: ServiceFault) => Promise<number>;
  readonly stop: () => Promise<void>;
};

export async function startWebService(): Promise<FaultyService> {
  const port = await freePort();
  const script = fileURLToPath(new URL("./web-service.mjs", import.meta.url));
  let program: BenchProcess;
  const start = async (): Promise<void> => {
    program = await startProgram({
      command: process.execPath,
      args: [script, String(port)],
      readyWhen: null,
      hasIpc: true,
    });
    await once(program.child, "message");
  };
  const sendCommand = async (word: string): Promise<void> => {
    const done = once(program.child, "message");
    program.child.send(word);
    await done;
  };
  await start();
  return {
    port,
    injectFault: async (fault) => {
      const atMs = performance.now();
      if (fault === "refuse") await sendCommand("refuse");
      else if (fault === "stop") program.child.kill("SIGSTOP");
      else await program.stop();
      return atMs;
    },
    recover: async (fault) => {
      if (fault === "refuse") await sendCommand("listen");
      else if (fault === "stop") program.child.kill("SIGCONT");
      else await start();
      return performance.now();
    },
    stop: () => program.stop(),
  };
}

/** Starts a Redis server that stores its own port under the key `whoami`. */
export async function startRedisService(): Promise<FaultyService> {
  let server = await startRedis();
  const { port } = server;
  const storePort = (): Promise<void> => sendToRedis(server.socketPath, [["SET", "whoami", String(port)]]);
  await storePort();
  return {
    port,
    injectFault: async (fault) => {
      const atMs = performance.now();
      if (fault === "kill") await server.kill("SIGKILL");
      else if (fault === "stop") await server.kill("SIGSTOP");
      else {
        await sendToRedis(server.socketPath, [
          ["CONFIG", "SET", "port", "0"],
          ["CLIENT", "KILL", "TYPE", "normal"],
        ]);
      }
      return atMs;
    },
    recover: async (fault) => {
      if (fault === "kill") {
        await server.stop();
        server = await startRedis({ port });
        await storePort();
      } else if (fault === "stop") await server.kill("SIGCONT");
      else await sendToRedis(server.socketPath, [["CONFIG", "SET", "port", String(port)]]);
      return performance.now();
    },
    stop: () => server.stop(),
  };
}

/** Sends commands over the Unix socket. Throws if one fails. */
async function sendToRedis(path: string, commands: readonly (readonly string[])[]): Promise<void> {
  const socket = connect({ path });
  try {
    for (const words of commands) {
      const bytes = words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join("");
      socket.write(`*${words.length}\r\n${bytes}`);
      const [reply] = (await once(socket, "data")) as [Buffer];
      if (reply.toString().startsWith("-"))
        throw new Error(`Redis refused ${words.join(" ")}: ${reply.toString()}`);
    }
  } finally {
    socket.destroy();
  }
}
