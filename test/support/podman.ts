/** A real Podman with its own storage and API socket. Its containers use the host's network and need no image. */
import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import type { RequestOptions } from "node:http";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { messageOf } from "../../common/errors.js";
import { atEnd } from "./at-end.js";
import { freePort } from "./free-port.js";
import { putFile } from "./image-archive.js";
import { needProgram } from "./needs.js";
import { until } from "./until.js";

const SERVER = fileURLToPath(new URL("../../examples/first-run/web-server.mjs", import.meta.url));

const TIMEOUT_MS = 45_000;
const BUILD_TIMEOUT_MS = 300_000;

/** Podman itself failed or hung. That depends on the machine's kernel and sandbox, and not on clusterduck. */
class PodmanFailure extends Error {}

type Podman = ReturnType<typeof createPodman>;

/** Runs `body`, or skips the test with the reason if Podman does not work on this machine. */
export async function withPodman(
  t: TestContext,
  body: (engine: Podman) => Promise<void>,
  storageDriver: "vfs" | "overlay" = "vfs",
): Promise<void> {
  if (process.getuid?.() !== 0) return t.skip("Podman needs root here");
  // Its helper programs are in the same folder.
  const bin = dirname(realpathSync(needProgram("podman")));
  const PATH = `${bin}${delimiter}${process.env["PATH"]}`;
  const engine = createPodman(t, bin, PATH, storageDriver);
  try {
    await probe(engine).catch(failed);
    await body(engine);
  } catch (thrown) {
    if (!(thrown instanceof PodmanFailure)) throw thrown;
    t.skip(`Podman does not work here: ${thrown.message.replaceAll(/\s+/g, " ")}`);
  }
}

function failed(cause: unknown): never {
  throw new PodmanFailure(messageOf(cause), { cause });
}

/** Checks, without clusterduck, that a container's server responds and that the API service describes the container. */
async function probe({ podman, runServer, serve, socket }: Podman): Promise<void> {
  const port = await freePort();
  await runServer("probe", port);
  const stopService = serve();
  const responds = (target: RequestOptions): Promise<boolean> =>
    new Promise((resolve) => {
      const options = { ...target, agent: false, signal: AbortSignal.timeout(5_000) };
      get(options, (response) => resolve(response.resume().statusCode === 200)).on("error", () =>
        resolve(false),
      );
    });
  await until(
    () => responds({ host: "127.0.0.1", port, path: "/health" }),
    "a container responds",
    TIMEOUT_MS,
  );
  for (const path of ["/containers/json", "/containers/probe/json"])
    await until(() => responds({ socketPath: socket, path }), `the API serves ${path}`, TIMEOUT_MS);
  await stopService();
  await podman("rm", "--force", "--time=0", "probe");
}

/** A Podman that failed may have left mounts in its folder. */
async function removeFolder(folder: string): Promise<void> {
  const mounts = readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" ")[1] ?? "");
  for (const path of mounts.filter((each) => each.startsWith(`${folder}/`)).reverse())
    spawnSync("umount", ["--lazy", path], { timeout: TIMEOUT_MS, killSignal: "SIGKILL" });
  await rm(folder, { recursive: true, force: true, maxRetries: 3 });
}

function createPodman(t: TestContext, bin: string, PATH: string, storageDriver: string) {
  const folder = mkdtempSync(join(tmpdir(), "duck-"));
  const report = (thrown: unknown): void =>
    t.diagnostic(`Cannot clean up after Podman: ${messageOf(thrown)}`);
  atEnd(t, () => removeFolder(folder).catch(report));
  const at = (name: string): string => join(folder, name);
  mkdirSync(at("rootfs"));
  writeFileSync(
    at("containers.conf"),
    `[engine]
helper_binaries_dir = ["${dirname(bin)}/lib/podman", "${dirname(bin)}/libexec/podman", "/usr/lib/podman"]
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
[containers]
default_ulimits = []
`,
  );
  // Podman loads no image without a signature policy.
  putFile(folder, ".config/containers/policy.json", '{"default": [{"type": "insecureAcceptAnything"}]}');
  const env = {
    PATH,
    HOME: folder,
    TMPDIR: folder,
    CONTAINERS_CONF: at("containers.conf"),
    PODMAN_IGNORE_CGROUPSV1_WARNING: "1",
  };
  const own = ["root", "runroot", "tmpdir", "network-config-dir"].map((flag) => `--${flag}=${at(flag)}`);
  const flags = [...own, `--storage-driver=${storageDriver}`];
  const execute = (args: readonly string[], timeout: number) =>
    promisify(execFile)("podman", [...flags, ...args], { env, timeout, killSignal: "SIGKILL" });
  const podman = (...args: readonly string[]) => execute(args, TIMEOUT_MS).catch(failed);
  const volumes = [
    ...["/usr", "/lib", "/lib64"].filter(existsSync).map((path) => `${path}:${path}`),
    `${process.execPath}:/node`,
    `${SERVER}:/server.mjs`,
  ].map((volume) => `--volume=${volume}:ro`);
  const node = ["--network=host", ...volumes, "--rootfs", at("rootfs"), "/node"];
  atEnd(t, () => podman("rm", "--all", "--force", "--time=0").catch(report));
  return {
    socket: at("api.sock"),
    podman,
    /** Returns the command's stdout. Unlike with `podman`, a failure fails the test instead of skipping it. */
    output: async (...args: readonly string[]) => (await execute(args, BUILD_TIMEOUT_MS)).stdout,
    /** Starts an HTTP server on loopback, as a node of cluster `web`. */
    runServer: (name: string, port: number, ...labels: readonly string[]) => {
      const all = ["cluster=web", `port=${port}`, ...labels].map((label) => `--label=clusterduck.${label}`);
      return podman("run", "--detach", `--name=${name}`, ...all, ...node, "/server.mjs", String(port));
    },
    /** Starts the API service, and returns a function that stops it. Containers keep running without it. */
    serve: (): (() => Promise<void>) => {
      const args = [...flags, "system", "service", "--time=0", `unix://${at("api.sock")}`];
      const service = spawn("podman", args, { env, stdio: "ignore" });
      const exited = once(service, "exit").catch(report);
      const stop = async (): Promise<void> => {
        service.kill("SIGKILL");
        await exited;
      };
      atEnd(t, stop);
      return stop;
    },
  };
}
