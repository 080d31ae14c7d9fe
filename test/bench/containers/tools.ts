/** Downloads the lab's programs. They are not in the tests' table, so `npm test` and CI never install them. */
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

import { downloadForPackageTests } from "../../../scripts/package-test-downloads.mjs";
import { APT_OPTIONS } from "../../../scripts/programs/debian-system.mjs";
import { CACHE, findCommand, findProgram } from "../../../scripts/programs/find.mjs";
import { installPrograms } from "../../../scripts/programs/install.mjs";
import { run } from "../../../scripts/programs/run.mjs";

export const TOOLS = resolve(process.env["DUCK_LAB_TOOLS"] ?? join(CACHE, "lab"));

const TEST_PROGRAMS = [
  "redis-server",
  "valkey-server",
  "haproxy",
  "etcd",
  "ip",
  "nft",
  "openssl",
  "curl",
] as const;
/** Only unpacked, because an installation could replace the machine's own container runtime. */
const DEBIAN_PACKAGES = [
  "containerd",
  "runc",
  "containernetworking-plugins",
  "aardvark-dns",
  "busybox-static",
  "tini",
];
const CONDA_PACKAGES = [
  "kubernetes-server=1.34",
  "kubernetes-node=1.34",
  "kubernetes-client=1.34",
  "kubernetes-helm=4",
  "coredns",
  "docker-compose=5",
  "podman=5",
];
/** These take precedence over the machine's own. The libraries' commands in the conda environment do not. */
const CONDA_COMMANDS = /^(kube.*|helm|coredns|docker-compose|podman)$/;

/** For the stand-ins on which the Compose drill builds the Containerfile. */
export async function downloadBaseSystem(): Promise<void> {
  await installPrograms(["mmdebstrap"]);
  downloadForPackageTests();
}

export async function installTools(): Promise<void> {
  await installPrograms(TEST_PROGRAMS);
  await download("deb", "apt-get", (folder) => unpackDebianPackages(folder, DEBIAN_PACKAGES));
  await download("exporter", "apt-get", (folder) =>
    unpackDebianPackages(folder, ["prometheus-redis-exporter"]),
  );
  await download("conda", "micromamba", (prefix) =>
    run("micromamba", [
      "create",
      "--yes",
      "--quiet",
      "--prefix",
      prefix,
      "--channel",
      "conda-forge",
      ...CONDA_PACKAGES,
    ]),
  );
  const missing = TEST_PROGRAMS.filter((name) => findProgram(name) === null);
  if (missing.length > 0) throw new Error(`The drills need ${missing.join(", ")}`);
  mkdirSync(join(TOOLS, "bin"), { recursive: true });
  for (const name of readdirSync(join(TOOLS, "conda/bin"))) {
    const link = join(TOOLS, "bin", name);
    if (CONDA_COMMANDS.test(name) && !existsSync(link)) symlinkSync(`../conda/bin/${name}`, link);
  }
}

async function download(
  name: string,
  installer: string,
  install: (folder: string) => Promise<void>,
): Promise<void> {
  const folder = join(TOOLS, name);
  const unfinished = `${folder}.unfinished`;
  if (existsSync(folder) && !existsSync(unfinished)) return;
  if (findCommand([installer]) === null)
    throw new Error(`The drills need ${installer} on the PATH to download their programs`);
  console.error(`Downloading into ${folder} with ${installer} ...`);
  mkdirSync(TOOLS, { recursive: true });
  writeFileSync(unfinished, "");
  rmSync(folder, { recursive: true, force: true });
  await install(folder);
  rmSync(unfinished);
}

async function unpackDebianPackages(folder: string, names: readonly string[]): Promise<void> {
  mkdirSync(folder);
  // One broken source does not make the others unusable.
  await run("apt-get", [...APT_OPTIONS, "update"]).catch(() => undefined);
  await run("env", ["-C", folder, "apt-get", "download", ...names]);
  for (const file of readdirSync(folder)) {
    await run("dpkg-deb", ["--extract", join(folder, file), folder]);
    rmSync(join(folder, file));
  }
}
