/** Stand-ins for the base images of deploy/Containerfile, made from the Debian system of the packaging tests. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

import { DEBIAN_IMAGE } from "../../scripts/package-test-downloads.mjs";
import { putFile, sha256Of, writeImageArchive, writeLayer } from "./image-archive.js";

/**
 * Writes an archive with both images into `folder`, and returns its path.
 * @param nodeLayers What the Node image has besides Debian. A build from a package needs nothing.
 */
export function writeBaseImages(folder: string, nodeLayers: readonly string[] = []): string {
  const containerfile = readFileSync(new URL("../../deploy/Containerfile", import.meta.url), "utf8");
  const defaultOf = (name: string): string[] =>
    new RegExp(`^ARG ${name}=(.*)`, "m").exec(containerfile)?.slice(1) ?? [];
  const layers = [DEBIAN_IMAGE, writeLayer(join(folder, "slim"), fillSlim)];
  return writeImageArchive(join(folder, "base-images.tar"), [
    { tags: defaultOf("BASE_IMAGE"), layers },
    { tags: defaultOf("NODE_IMAGE"), layers: [...layers, ...nodeLayers] },
  ]);
}

/** Removes systemd's users, which the official image lacks, and points apt at the downloaded packages in /srv. */
function fillSlim(root: string): void {
  execFileSync("tar", ["-xf", DEBIAN_IMAGE, "-C", root, "./srv", "./usr/share/base-passwd"]);
  for (const name of ["passwd", "group"])
    putFile(root, `etc/${name}`, readFileSync(join(root, `usr/share/base-passwd/${name}.master`), "utf8"));
  putFile(root, "var/lib/dpkg/statoverride", "");
  const index = readdirSync(join(root, "srv")).map((name) => {
    const file = join(root, "srv", name);
    const fields = execFileSync("dpkg-deb", ["--field", file], { encoding: "utf8" });
    return `${fields}Filename: ./${name}\nSize: ${statSync(file).size}\nSHA256: ${sha256Of(file)}\n`;
  });
  putFile(root, "srv/Packages", index.join("\n"));
  putFile(root, "etc/apt/sources.list", "deb [trusted=yes] file:/srv ./\n");
}
