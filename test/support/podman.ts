/** A real Podman with its own storage and API socket. Its containers use the host's network and need no image. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { messageOf } from "../../common/errors.js";
import { atEnd, temporaryFolder } from "./at-end.js";

/** The path where scripts/prepare.mjs installs Podman. */
const CACHED = fileURLToPath(new URL("../../node_modules/.cache/podman/bin", import.meta.url));
const SERVER = fileURLToPath(new URL("../../examples/first-run/web-server.mjs", import.meta.url));

/** Returns the reason to skip the test if Podman cannot run a container here. */
export async function startPodman(t: TestContext) {
  if (process.getuid?.() !== 0) return "Podman needs root here";
  const PATH = `${CACHED}${delimiter}${process.env["PATH"]}`;
  const bin = PATH.split(delimiter).find((each) => existsSync(join(each, "podman")));
  if (bin === undefined) return "Podman is not installed: put micromamba on the PATH and run npm test";
  const folder = await temporaryFolder(t);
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
  const env = { PATH, CONTAINERS_CONF: at("containers.conf"), PODMAN_IGNORE_CGROUPSV1_WARNING: "1" };
  const own = ["root", "runroot", "tmpdir", "network-config-dir"].map((flag) => `--${flag}=${at(flag)}`);
  const flags = [...own, "--storage-driver=vfs"];
  const podman = (...args: readonly string[]) => promisify(execFile)("podman", [...flags, ...args], { env });
  const volumes = [
    ...["/usr", "/lib", "/lib64"].filter(existsSync).map((path) => `${path}:${path}`),
    `${process.execPath}:/node`,
    `${SERVER}:/server.mjs`,
  ].map((volume) => `--volume=${volume}:ro`);
  const node = ["--network=host", ...volumes, "--rootfs", at("rootfs"), "/node"];
  try {
    await podman("run", "--rm", ...node, "--version");
  } catch (thrown) {
    return `Podman cannot run a container here: ${messageOf(thrown)}`;
  }
  atEnd(t, () => podman("rm", "--all", "--force", "--time=0"));
  return {
    socket: at("api.sock"),
    podman,
    /** Starts an HTTP server on loopback, as a node of cluster `web`. */
    runServer: (name: string, port: number, ...labels: readonly string[]) => {
      const all = ["cluster=web", `port=${port}`, ...labels].map((label) => `--label=clusterduck.${label}`);
      return podman("run", "--detach", `--name=${name}`, ...all, ...node, "/server.mjs", String(port));
    },
    /** Starts the API service, and returns a function that stops it. Containers keep running without it. */
    serve: (): (() => Promise<void>) => {
      const args = [...flags, "system", "service", "--time=0", `unix://${at("api.sock")}`];
      const service = spawn("podman", args, { env, stdio: "ignore" });
      const exited = once(service, "exit");
      const stop = async (): Promise<void> => {
        service.kill("SIGKILL");
        await exited;
      };
      atEnd(t, stop);
      return stop;
    },
  };
}
