/** Unpacks Debian packages and their missing dependencies into the cache. Needs no root, and runs no package script. */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";

import { addLauncher } from "./cache-bin.mjs";
import { APT_OPTIONS, acceptedPackages } from "./debian-system.mjs";
import { CACHE, findCommand, postgresFolders } from "./find.mjs";
import { nginxLauncher } from "./nginx-launcher.mjs";
import { run } from "./run.mjs";
import { PROGRAMS, commandsOf, debianPackagesOf } from "./table.mjs";

const TREE = join(CACHE, "debian");
/** /usr/bin/chromium is a script with absolute paths, so the folder of the real program comes first. */
const COMMAND_FOLDERS = ["usr/lib/chromium", "usr/bin", "bin", "usr/sbin", "sbin"];
/** Chromium cannot draw text without a font, and a server may have none. */
const FONT_CONFIG = `<fontconfig>
  <include ignore_missing="yes">/etc/fonts/fonts.conf</include>
  <dir prefix="relative">usr/share/fonts</dir>
  <cachedir prefix="xdg">fontconfig</cachedir>
</fontconfig>`;

/** @param {readonly import("./table.mjs").ProgramName[]} names @param {AbortSignal} signal */
export async function unpackIntoCache(names, signal) {
  await unpack(debianPackagesOf(names), signal);
  writeFileSync(join(TREE, "fonts.conf"), FONT_CONFIG);
  const folders = [...postgresFolders(TREE), ...COMMAND_FOLDERS.map((folder) => join(TREE, folder))];
  for (const name of names)
    for (const command of commandsOf(name)) {
      const path = findCommand([command, ...(PROGRAMS[name].aliases ?? [])], folders);
      if (path !== null) addLauncher(command, launcherOf(path));
    }
}

/** @param {readonly string[]} packages @param {AbortSignal} signal */
async function unpack(packages, signal) {
  const state = join(CACHE, "apt");
  const [lists, archives] = [join(state, "lists"), join(state, "archives")];
  for (const folder of [lists, archives]) mkdirSync(join(folder, "partial"), { recursive: true });
  // The system's update hooks maintain files that only root can write.
  const config = join(state, "apt.conf");
  writeFileSync(config, "#clear APT::Update;\n");
  const options = [...APT_OPTIONS, "-c", config, `-oDir::State::Lists=${lists}`, `-oDir::Cache=${state}`];
  try {
    await run("apt-get", [...options, "update"], { signal }).catch(() => undefined);
    const install = [...options, "-oDebug::NoLocking=1", "--reinstall", "install"];
    await run("apt-get", [...install, "--download-only", ...(await acceptedPackages(install, packages))], {
      signal,
    });
    for (const file of readdirSync(archives).filter((name) => name.endsWith(".deb")))
      await run("dpkg-deb", ["--extract", join(archives, file), TREE]);
  } finally {
    rmSync(state, { recursive: true, force: true });
  }
}

/** @param {string} path */
function launcherOf(path) {
  const libraries = [join(TREE, "lib"), join(TREE, "usr/lib")]
    .filter(existsSync)
    .flatMap((parent) =>
      readdirSync(parent).flatMap((name) => (name.includes("-linux-") ? join(parent, name) : [])),
    )
    // Chromium loads libpulse, which names its private folder by an absolute path.
    .flatMap((folder) => [folder, join(folder, "pulseaudio")]);
  /** @param {string} file */
  const inCache = (file) => `$cache/${relative(CACHE, file)}`;
  return [
    `export LD_LIBRARY_PATH="${libraries.map(inCache).join(":")}"`,
    `export PYTHONPATH="${inCache(TREE)}/usr/lib/python3/dist-packages"`,
    `export FONTCONFIG_FILE="${inCache(TREE)}/fonts.conf"`,
    ...(path.endsWith("/nginx")
      ? nginxLauncher({ binary: relative(CACHE, path), modules: "debian/usr/lib/nginx/modules" })
      : [`exec "${inCache(path)}" "$@"`]),
  ];
}
