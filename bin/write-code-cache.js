/**
 * Writes the V8 code caches, unless they are all valid for this Node build.
 * Usage: node bin/write-code-cache.js [DIST_FOLDER]
 *
 * V8 compiles a function on its first call, so each program runs once and its cache is written when it exits. The
 * daemons use a temporary folder and free loopback ports. A failure is only a warning: the programs work without a cache.
 */
"use strict";
const { spawn } = require("node:child_process");
const fs = require("node:fs");
const { createServer } = require("node:http");
const { tmpdir } = require("node:os");
const path = require("node:path");
const { createInterface } = require("node:readline");
const v8 = require("node:v8");

const { compile, run } = require("./start.js");

const RECORD = "--record";
const TIMEOUT_MS = 120_000;

const [, , first = path.join(__dirname, "..", "dist"), ...rest] = process.argv;
if (first === RECORD) record(rest);
else
  writeCaches(path.resolve(first)).catch((error) => {
    process.stderr.write(
      `warning: Cannot write the code cache, so the programs may start slowly: ${error.message}\n`,
    );
  });

/** @param {string} dist */
async function writeCaches(dist) {
  const bundles = path.join(dist, "bundles");
  // npm also runs this in a clone that is not built yet.
  if (!fs.existsSync(bundles)) return;
  const programs = fs
    .readdirSync(bundles)
    .flatMap((name) => (name.endsWith(".js") ? [path.basename(name, ".js")] : []));
  const uncached = () => programs.filter((program) => !compile(program, dist).isCached);
  if (uncached().length === 0) return;
  fs.accessSync(bundles, fs.constants.W_OK);
  const folder = fs.mkdtempSync(path.join(tmpdir(), "duck-"));
  try {
    await runDeployment(dist, folder);
  } finally {
    // The helper programs, which exit without a parent to serve, and any program that a failure has left out.
    for (const program of uncached()) await startRecording([dist, program, "--help"], folder).exited;
    fs.rmSync(folder, { recursive: true, force: true });
  }
  const failed = uncached();
  if (failed.length > 0) throw new Error(`no usable cache for ${failed.join(", ")}`);
}

/**
 * Runs a coordinator, an agent that checks one node, and `duckctl status`. The empty Redis cluster and the probes
 * make both daemons load the Redis module, so that it is cached too.
 * @param {string} dist
 * @param {string} folder
 */
async function runDeployment(dist, folder) {
  /** @type {ReturnType<typeof startRecording>[]} */
  const started = [];
  /** @param {string} program @param {string[]} args */
  const start = (program, ...args) => {
    const recording = startRecording([dist, program, ...args], folder);
    started.push(recording);
    return recording;
  };
  /** @param {string} program @param {string} config */
  const startDaemon = (program, config) => {
    fs.writeFileSync(path.join(folder, `${program}.yaml`), config);
    return start(program, "-c", `${program}.yaml`);
  };
  const service = createServer((_request, response) => response.end());
  await new Promise((done, fail) => service.on("error", fail).listen(0, "127.0.0.1", () => done(null)));
  const { port } = /** @type {import("node:net").AddressInfo} */ (service.address());
  const coordinator = startDaemon("duck-coordinator", coordinatorConfig(folder, port));
  try {
    const { grpc } = await coordinator.logged("coordinator.started");
    await startDaemon("duck-agent", agentConfig(folder, grpc)).logged("agent.assigned");
    await start("duckctl", "status", "--server", grpc).exited;
  } finally {
    for (const { stop } of started.toReversed()) await stop();
    service.close();
  }
}

/**
 * @param {string} folder
 * @param {number} servicePort
 */
function coordinatorConfig(folder, servicePort) {
  return `
clusters:
  web:
    type: http
    nodes:
      - addr: 127.0.0.1:${servicePort}
    health_checks:
      - { type: http, url: /health, every: 50ms }
  cache:
    type: redis
coordinator:
  id: c1
  listen: 127.0.0.1:0
  http: 127.0.0.1:0
  data_dir: ${JSON.stringify(path.join(folder, "coordinator"))}
`;
}

/**
 * @param {string} folder
 * @param {string} coordinator
 */
function agentConfig(folder, coordinator) {
  return `
agent:
  id: a1
  coordinators: ["${coordinator}"]
  dns: 127.0.0.1:0
  probes: 127.0.0.1:0
  http: 127.0.0.1:0
  state_dir: ${JSON.stringify(path.join(folder, "agent"))}
`;
}

/**
 * @param {readonly string[]} args The arguments of `record`.
 * @param {string} folder
 */
function startRecording(args, folder) {
  const child = spawn(process.execPath, [__filename, RECORD, ...args], {
    cwd: folder,
    // The caller's V8 flags, duckctl contexts and service manager must not affect the run.
    env: { HOME: folder, LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH },
    stdio: ["ignore", "ignore", "pipe"],
    timeout: TIMEOUT_MS,
    killSignal: "SIGKILL",
  });
  const exited = new Promise((done) => child.on("close", done).on("error", done));
  const lines = createInterface({ input: child.stderr })[Symbol.asyncIterator]();
  /** @param {string} event */
  const logged = async (event) => {
    let last = "";
    for await (last of lines) if (last.includes(`"${event}"`)) return JSON.parse(last);
    throw new Error(`${args[1]} exited before it logged ${event}: ${last}`);
  };
  const stop = () => {
    child.kill();
    return exited;
  };
  return { exited, logged, stop };
}

/**
 * Runs a program in this process and replaces its cache atomically on exit.
 * @param {readonly string[]} args
 */
function record([dist, program = "", ...args]) {
  const { script, cacheFile, serialize } = compile(program, dist);
  // The daemons change V8 flags after they have loaded their cache, so the cache must be made with the default flags.
  v8.setFlagsFromString = () => undefined;
  process.argv = [process.execPath, program, ...args];
  process.on("exit", () => {
    const incoming = `${cacheFile}.${process.pid}`;
    try {
      // Only the owner may write it, whatever the umask is.
      fs.writeFileSync(incoming, serialize(), { mode: 0o644, flush: true });
      fs.renameSync(incoming, cacheFile);
    } finally {
      fs.rmSync(incoming, { force: true });
    }
  });
  run(script, dist);
}
