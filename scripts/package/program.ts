/**
 * Makes what hosts without Node install, in package/: the one executable, and a Debian package around it.
 * The Node that runs this is the one that is packed.
 */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { cp, mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

import { completionScript } from "../../cli/completion/completion-script.js";
import { VERSION } from "../../common/version.js";
import { debianArchitecture, debianVersion } from "./debian-names.js";
import { buildExecutable } from "./executable.js";
import { manualPages } from "./manual-pages.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const OUT = join(ROOT, "package");
const DEBIAN_VERSION = debianVersion(VERSION);
const ARCHITECTURE = debianArchitecture(process);

const COMMANDS = ["duck-agent", "duck-coordinator", "duckctl"];
const DOCUMENTATION = [
  "README.md",
  "CHANGELOG.md",
  "docs",
  "examples",
  "deploy",
  "bench/README.md",
  "LICENSE",
];

/** What the package takes as it stands, by its place on the host. */
const COPIED: Readonly<Record<string, string>> = {
  "usr/lib/systemd/system/duck-agent.service": "deploy/systemd/duck-agent.service",
  "usr/lib/systemd/system/duck-coordinator.service": "deploy/systemd/duck-coordinator.service",
  "usr/lib/systemd/system/duck-server@.service": "deploy/systemd/duck-server@.service",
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
  const executable = join(work, "clusterduck");
  await buildExecutable(executable, work);
  // Fails here, and not on a server, if this Node binary cannot be turned into a single executable.
  execFileSync(executable, ["duckctl", "--version"]);
  const tree = join(work, "tree");
  await layOut(tree, executable);
  const file = join(work, `clusterduck_${DEBIAN_VERSION}_${ARCHITECTURE}.deb`);
  execFileSync("dpkg-deb", ["--root-owner-group", "-Zzstd", "--build", tree, file], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  await mkdir(OUT, { recursive: true });
  // `dpkg -i package/clusterduck_*.deb` must not find an earlier version as well.
  for (const name of await readdir(OUT))
    if (/^clusterduck_.*\.deb$/.test(name) && name !== basename(file)) await rm(join(OUT, name));
  process.stdout.write(`${await publish(executable)}\n${await publish(file)}\n`);
} finally {
  await rm(work, { recursive: true, force: true });
}

/** Puts a whole file into package/ at once: somebody else may be packing, or installing what is there. */
async function publish(file: string): Promise<string> {
  const place = join(OUT, basename(file));
  const incoming = `${place}.${process.pid}`;
  await cp(file, incoming);
  await rename(incoming, place);
  return place;
}

async function layOut(tree: string, executable: string): Promise<void> {
  const put = async (place: string, content: string | Buffer): Promise<void> => {
    await mkdir(dirname(join(tree, place)), { recursive: true });
    await writeFile(join(tree, place), content);
  };
  for (const [place, source] of Object.entries(COPIED))
    await cp(join(ROOT, source), join(tree, place), { recursive: true });
  await cp(executable, join(tree, "usr/lib/clusterduck/clusterduck"));
  await mkdir(join(tree, "usr/bin"));
  for (const name of COMMANDS) await symlink("../lib/clusterduck/clusterduck", join(tree, "usr/bin", name));
  await mkdir(join(tree, "etc/clusterduck"));

  for (const [name, page] of Object.entries(await manualPages()))
    await put(`usr/share/man/man${name.at(-1)}/${name}.gz`, gzipSync(page, { level: 9 }));
  await put("usr/share/bash-completion/completions/duckctl", completionScript("bash"));
  await put("usr/share/zsh/vendor-completions/_duckctl", completionScript("zsh"));
  await put("usr/share/fish/vendor_completions.d/duckctl.fish", completionScript("fish"));
  // Small images keep no other file of a package's documentation.
  await put("usr/share/doc/clusterduck/copyright", await licences());

  await put("DEBIAN/conffiles", "/etc/logrotate.d/clusterduck\n");
  const control = await readFile(join(ROOT, "deploy/debian/control"), "utf8");
  const kibibytes = execFileSync("du", ["-sk", join(tree, "usr")], { encoding: "utf8" }).split("\t")[0] ?? "";
  await put(
    "DEBIAN/control",
    control
      .replace("@VERSION@", DEBIAN_VERSION)
      .replace("@ARCHITECTURE@", ARCHITECTURE)
      .replace("@SIZE@", kibibytes),
  );
  // The builder's umask must not decide who can read the installed files.
  execFileSync("chmod", ["-R", "u=rwX,go=rX", tree]);
}

/** Ours, and those of all that the executable holds. */
async function licences(): Promise<string> {
  const node = [join(dirname(process.execPath), "../LICENSE"), "/usr/share/doc/nodejs/LICENSE"].find(
    existsSync,
  );
  if (node === undefined)
    throw new Error(
      `Cannot find the licence of ${process.execPath}: take a Node of nodejs.org or nodesource.com`,
    );
  const parts = [
    "clusterduck <https://github.com/kakserpom/clusterduck>: LGPL-3.0-or-later",
    ...["LICENSE", "COPYING", "dist/licences.txt"].map((file) => join(ROOT, file)),
  ];
  const [title = "", ...files] = parts;
  const texts = await Promise.all([...files, node].map((file) => readFile(file, "utf8")));
  return [title, ...texts].join(`\n\n${"=".repeat(80)}\n\n`);
}
