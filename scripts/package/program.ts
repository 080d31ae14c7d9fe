/**
 * Builds the single executable and a Debian package of it into package/, for hosts without Node.
 * The executable embeds the Node binary that runs this script. The packaged Helm chart goes into package/helm/.
 */
import { execFileSync } from "node:child_process";
import { cp, mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, extname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

import { completionScript } from "../../cli/completion/completion-script.js";
import { messageOf } from "../../common/errors.js";
import { VERSION } from "../../common/version.js";
import { SBOM_FILE } from "../sbom/cyclonedx.mjs";
import { packChart } from "./chart.js";
import { debianArchitecture, debianVersion } from "./debian-names.js";
import { buildExecutable } from "./executable.js";
import { debianDepends, requireSelfContainedNode } from "./libraries.js";
import { manualPages } from "./manual-pages.js";
import { executableLicences, executableSbom } from "./notices.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const OUT = join(ROOT, "package");
const DEBIAN_VERSION = debianVersion(VERSION);
/** The variable is dpkg-deb's own. Its default, xz, is much slower than zstd. */
const COMPRESSOR = process.env["DPKG_DEB_COMPRESSOR_TYPE"] ?? "zstd";

const COMMANDS = ["duck-agent", "duck-coordinator", "duckctl"];
const DOCUMENTATION = [
  "README.md",
  "CHANGELOG.md",
  "CONTRIBUTING.md",
  "docs",
  "examples",
  "deploy",
  "test/bench/README.md",
  "test/chaos/README.md",
  "LICENSE",
];

/** Files that are copied unchanged, by their installed path. */
const COPIED: Readonly<Record<string, string>> = {
  "usr/lib/systemd/system/duck-agent.service": "deploy/systemd/duck-agent.service",
  "usr/lib/systemd/system/duck-coordinator.service": "deploy/systemd/duck-coordinator.service",
  "usr/lib/systemd/system/duck-server@.service": "deploy/systemd/duck-server@.service",
  // Not active: a Redis that clusterduck does not manage would stay fenced.
  "usr/lib/clusterduck/redis-server.service.d": "deploy/systemd/redis-server.service.d",
  "etc/logrotate.d/clusterduck": "deploy/logrotate/clusterduck",
  "usr/lib/clusterduck/examples/first-run": "examples/first-run",
  // The same layout as in the repository, so that the links between the pages work.
  ...Object.fromEntries(DOCUMENTATION.map((path) => [`usr/share/doc/clusterduck/${path}`, path])),
  "usr/share/doc/clusterduck/prometheus": "deploy/prometheus",
  "usr/share/doc/clusterduck/grafana": "deploy/grafana",
  "DEBIAN/postinst": "deploy/debian/postinst",
  "DEBIAN/prerm": "deploy/debian/prerm",
  "DEBIAN/postrm": "deploy/debian/postrm",
};

const work = await mkdtemp(join(tmpdir(), "clusterduck-package-"));
try {
  const architecture = debianArchitecture(process);
  requireSelfContainedNode();
  const executable = join(work, "clusterduck");
  await buildExecutable(executable, work);
  // Fails here, and not on a server, if this Node binary cannot be turned into a single executable.
  execFileSync(executable, ["duckctl", "--version"]);
  const tree = join(work, "tree");
  await layOut({ tree, executable, architecture });
  const file = join(work, `clusterduck_${DEBIAN_VERSION}_${architecture}.deb`);
  execFileSync("dpkg-deb", ["--root-owner-group", `-Z${COMPRESSOR}`, "--build", tree, file], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  // `npm pack` uses the same file name as Helm, so the chart has its own folder.
  const chart = await publish(
    packChart({ chart: join(ROOT, "deploy/helm/clusterduck"), folder: work }),
    join(OUT, "helm"),
  );
  process.stdout.write(`${await publish(executable, OUT)}\n${chart}\n${await publish(file, OUT)}\n`);
} catch (error) {
  process.stderr.write(`error: ${messageOf(error)}\n`);
  process.exitCode = 1;
} finally {
  await rm(work, { recursive: true, force: true });
}

/** Copies a file atomically, because another process may be building or installing the package. */
async function publish(file: string, folder: string): Promise<string> {
  await mkdir(folder, { recursive: true });
  // A pattern such as package/clusterduck_*.deb must not find an earlier version as well.
  for (const name of await readdir(folder))
    if (/^clusterduck[_-]\d/.test(name) && extname(name) === extname(file) && name !== basename(file))
      await rm(join(folder, name));
  const destination = join(folder, basename(file));
  const incoming = `${destination}.${process.pid}`;
  await cp(file, incoming);
  await rename(incoming, destination);
  return destination;
}

async function layOut({
  tree,
  executable,
  architecture,
}: Record<"tree" | "executable" | "architecture", string>): Promise<void> {
  const put = async (destination: string, content: string | Buffer): Promise<void> => {
    await mkdir(dirname(join(tree, destination)), { recursive: true });
    await writeFile(join(tree, destination), content);
  };
  for (const [destination, source] of Object.entries(COPIED))
    await cp(join(ROOT, source), join(tree, destination), { recursive: true });
  await cp(executable, join(tree, "usr/lib/clusterduck/clusterduck"));
  await mkdir(join(tree, "usr/bin"));
  for (const name of COMMANDS) await symlink("../lib/clusterduck/clusterduck", join(tree, "usr/bin", name));
  await mkdir(join(tree, "etc/clusterduck"));

  for (const [name, page] of Object.entries(await manualPages()))
    await put(`usr/share/man/man${name.at(-1)}/${name}.gz`, gzipSync(page, { level: 9 }));
  await put("usr/share/bash-completion/completions/duckctl", completionScript("bash"));
  await put("usr/share/zsh/vendor-completions/_duckctl", completionScript("zsh"));
  await put("usr/share/fish/vendor_completions.d/duckctl.fish", completionScript("fish"));
  // Slim container images keep only this file of a package's documentation.
  await put("usr/share/doc/clusterduck/copyright", executableLicences());
  await put(`usr/lib/clusterduck/${SBOM_FILE}`, executableSbom());

  await put("DEBIAN/conffiles", "/etc/logrotate.d/clusterduck\n");
  const control = await readFile(join(ROOT, "deploy/debian/control"), "utf8");
  const kibibytes = execFileSync("du", ["-sk", join(tree, "usr")], { encoding: "utf8" }).split("\t")[0] ?? "";
  await put(
    "DEBIAN/control",
    control
      .replace("@VERSION@", DEBIAN_VERSION)
      .replace("@ARCHITECTURE@", architecture)
      .replace("@DEPENDS@", debianDepends(execFileSync("ldd", ["-v", executable], { encoding: "utf8" })))
      .replace("@SIZE@", kibibytes),
  );
  // The builder's umask must not decide who can read the installed files.
  execFileSync("chmod", ["-R", "u=rwX,go=rX", tree]);
}
