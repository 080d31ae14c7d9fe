import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { Server } from "node:net";
import { tmpdir } from "node:os";
import { isAbsolute, join } from "node:path";
import { isSea } from "node:sea";
import { parseDocument } from "yaml";
import { isWritable, userStateDir } from "../../../common/config/files/state-dir.js";
import { parseConfigText } from "../../../common/config/load.js";
import { ClusterduckError, causedBy, messageOf } from "../../../common/errors.js";
import { exitOf } from "../../../common/process/child.js";
import type { ConfigFile } from "../file-config.js";
import { findProgram, choosePort, occupyPort, startExampleService } from "./example-services.js";
import type { ExampleService } from "./example-services.js";

type Environment = Readonly<Record<string, string | undefined>>;

export type Example = {
  readonly file: ConfigFile;
  /** The variables that the configuration refers to. */
  readonly env: Environment;
  /** Where the demo keeps its data. */
  readonly folder: string;
  readonly ports: ExamplePorts;
  readonly web: readonly ExampleService[];
  /** The Redis servers. Empty if neither Redis nor Valkey is installed. */
  readonly redis: readonly ExampleService[];
  readonly hasProxy: boolean;
  readonly stop: () => Promise<void>;
};

export type ExamplePorts = {
  /** HAProxy's frontends. */
  readonly front: { readonly web: number; readonly redis: number };
  readonly web: readonly number[];
  readonly redis: readonly number[];
  /** The coordinator's ports. */
  readonly grpc: number;
  readonly http: number;
};

type Programs = { readonly redis: string | null; readonly haproxy: string | null };

/** The Redis cluster in examples/first-run/clusterduck.yaml. */
export const REDIS_CLUSTER = "my_redis_cluster";

/** Time between SIGTERM and SIGKILL. */
const STOP_GRACE_MS = 2_000;

/**
 * Starts the demo's servers (examples/first-run) and parses its configuration with their ports. Redis and HAProxy are
 * left out if they are not installed.
 * @throws ClusterduckError COMMAND_FAILED, DISK_FAILED, after stopping what it started.
 */
export async function startExample(root: string, env: Environment): Promise<Example> {
  const source = join(root, "examples", "first-run");
  const folder = ensureExampleFolder(root, env);
  const programs = {
    redis: findProgram("redis-server", env["PATH"]) ?? findProgram("valkey-server", env["PATH"]),
    haproxy: findProgram("haproxy", env["PATH"]),
  };
  const services: ExampleService[] = [];
  const { ports, guard } = await choosePorts(source);
  const sockets = createSocketFolder(env);
  const stop = async (): Promise<void> => {
    await stopServices(services);
    guard.close();
    rmSync(sockets, { recursive: true, force: true });
  };
  const start = async (name: string, port: number, command: ExampleService["command"]): Promise<void> => {
    services.push(await startExampleService(name, port, command));
  };
  try {
    for (const port of ports.web)
      await start("web", port, [process.execPath, join(source, "web-server.mjs"), String(port)]);
    if (programs.redis !== null)
      for (const port of ports.redis) await start("redis", port, prepareRedis(programs.redis, folder, port));
    if (programs.haproxy !== null)
      await start("haproxy", ports.front.web, prepareHaproxy(programs.haproxy, { folder, sockets }, ports));
    const variables = { ...env, ...variablesOf(ports), EXAMPLE_DIR: folder, SOCKET_DIR: sockets };
    const text = configText(readFileSync(join(source, "clusterduck.yaml"), "utf8"), programs);
    return {
      file: { text, config: parseConfigText(text, join(source, "clusterduck.yaml"), variables) },
      env: variables,
      folder,
      ports,
      web: services.filter(({ name }) => name === "web"),
      redis: services.filter(({ name }) => name === "redis"),
      hasProxy: programs.haproxy !== null,
      stop,
    };
  } catch (thrown) {
    await stop();
    throw thrown;
  }
}

/** A folder in the checkout, or in the user's state directory if the installation is read-only. */
function ensureExampleFolder(root: string, env: Environment): string {
  const folder =
    !isSea() && isWritable(root) ? join(root, ".clusterduck", "first-run") : userStateDir("first-run", env);
  try {
    mkdirSync(folder, { recursive: true });
  } catch (cause) {
    const hint = "Set XDG_STATE_HOME to a directory that this user can write to";
    throw causedBy(cause, "DISK_FAILED", "Cannot create the demo's directory", hint);
  }
  return folder;
}

/** HAProxy limits a socket's path to 97 bytes, and the names inside the folder need some of them. */
const SOCKET_FOLDER_BYTES_MAX = 70;

/** Creates a private folder with a short, random path for sockets. @throws ClusterduckError DISK_FAILED */
export function createSocketFolder(env: Environment): string {
  let cause: unknown = null;
  // After `su`, XDG_RUNTIME_DIR may still name another user's directory.
  for (const parent of [env["XDG_RUNTIME_DIR"] ?? "", tmpdir(), "/tmp"]) {
    if (!isAbsolute(parent) || Buffer.byteLength(parent) > SOCKET_FOLDER_BYTES_MAX) continue;
    try {
      return mkdtempSync(join(parent, "clusterduck-"));
    } catch (thrown) {
      cause = thrown;
    }
  }
  throw new ClusterduckError("DISK_FAILED", `Cannot create a directory for sockets: ${messageOf(cause)}`, {
    cause,
    hint: "Set TMPDIR to a directory that this user can write to",
  });
}

/** The content of the example's ports.json. */
type PreferredPorts = {
  /** The ports of the demo's servers, far below the kernel's range of ephemeral ports. */
  readonly services: readonly number[];
  /** A port held as a lock while a demo runs, so that a second demo, perhaps of another user, uses other ports. */
  readonly guard: number;
};

const EXAMPLES_MAX = 20;

async function choosePorts(
  source: string,
): Promise<{ readonly ports: ExamplePorts; readonly guard: Server }> {
  const preferred = JSON.parse(readFileSync(join(source, "ports.json"), "utf8")) as PreferredPorts;
  for (let offset = 0; offset < EXAMPLES_MAX * 10; offset += 10) {
    const guard = await occupyPort(preferred.guard + offset);
    if (guard === null) continue;
    guard.unref();
    const chosen: number[] = [];
    // Sequentially, because concurrent requests may get the same free port.
    for (const preferredPort of preferred.services) {
      let port = await choosePort(preferredPort + offset);
      while (chosen.includes(port)) port = await choosePort(0);
      chosen.push(port);
    }
    const [front = 0, web1 = 0, web2 = 0, redis1 = 0, redis2 = 0, redisFront = 0, ...rest] = chosen;
    const [grpc = 0, http = 0, redis3 = 0] = rest;
    const web = [web1, web2];
    const redis = [redis1, redis2, redis3];
    return { ports: { front: { web: front, redis: redisFront }, web, redis, grpc, http }, guard };
  }
  throw new ClusterduckError(
    "LISTEN_FAILED",
    `Cannot start the demo: ${EXAMPLES_MAX} demos are already running on this host`,
  );
}

function variablesOf({ front, web, redis, grpc, http }: ExamplePorts): Environment {
  return {
    WEB_PORT: String(front.web),
    REDIS_PORT: String(front.redis),
    WEB_1_PORT: String(web[0]),
    WEB_2_PORT: String(web[1]),
    REDIS_1_PORT: String(redis[0]),
    REDIS_2_PORT: String(redis[1]),
    REDIS_3_PORT: String(redis[2]),
    GRPC_PORT: String(grpc),
    HTTP_PORT: String(http),
  };
}

/** The configuration without the parts whose programs are not installed. */
function configText(text: string, { redis, haproxy }: Programs): string {
  if (redis !== null && haproxy !== null) return text;
  const document = parseDocument(text);
  if (haproxy === null) document.delete("balancers");
  if (redis === null) {
    document.deleteIn(["clusters", REDIS_CLUSTER]);
    if (haproxy !== null) {
      document.setIn(["balancers", "edge", "clusters"], ["web"]);
      document.deleteIn(["balancers", "edge", "frontends", REDIS_CLUSTER]);
    }
  }
  return document.toString();
}

/** Writes the server's configuration to a file, so that a short command restarts it by hand. */
function prepareRedis(program: string, folder: string, port: number): readonly [string, ...string[]] {
  const config = join(folder, `redis-${port}.conf`);
  const lines = [
    "bind 127.0.0.1",
    `port ${port}`,
    `dir ${JSON.stringify(folder)}`,
    `dbfilename redis-${port}.rdb`,
    // By default a primary waits 5 s for more replicas before it starts a full sync.
    "repl-diskless-sync-delay 0",
  ];
  writeFileSync(config, `${lines.join("\n")}\n`);
  return [program, config];
}

/** HAProxy needs a file to start with; clusterduck replaces it as soon as it knows the servers' states. */
function prepareHaproxy(
  program: string,
  { folder, sockets }: { readonly folder: string; readonly sockets: string },
  ports: ExamplePorts,
): readonly [string, ...string[]] {
  const config = join(folder, "haproxy.cfg");
  writeFileSync(
    config,
    [
      "defaults",
      "  mode http",
      "  timeout connect 1s",
      "  timeout client 5s",
      "  timeout server 5s",
      "frontend starting",
      `  bind 127.0.0.1:${ports.front.web}`,
      "  http-request return status 503 content-type text/plain string starting",
      "",
    ].join("\n"),
  );
  return [program, "-W", "-S", join(sockets, "master.sock"), "-f", config];
}

async function stopServices(services: readonly ExampleService[]): Promise<void> {
  await Promise.all(
    services.map(async ({ process: child }) => {
      child.kill("SIGTERM");
      const timer = setTimeout(() => child.kill("SIGKILL"), STOP_GRACE_MS);
      await exitOf(child);
      clearTimeout(timer);
    }),
  );
}
