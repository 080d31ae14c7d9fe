/** Packs folders into container images in the format of `docker save`, for machines without an image registry. */
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";

import { debianArchitecture } from "../../scripts/package/debian-names.js";

export type Image = {
  readonly tags: readonly string[];
  /** Tar files, the lowest first. */
  readonly layers: readonly string[];
  /** Fields of the OCI image configuration, such as `User` and `Entrypoint`. */
  readonly config?: Readonly<Record<string, unknown>>;
};

const PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** A layer that several images share is stored once. */
export function writeImageArchive(file: string, images: readonly Image[]): string {
  return writeTar(file, ["--dereference"], (folder) => {
    const digests = new Map(
      [...new Set(images.flatMap(({ layers }) => layers))].map((layer) => [layer, sha256Of(layer)]),
    );
    for (const [layer, digest] of digests) symlinkSync(layer, join(folder, `${digest}.tar`));
    const manifest = images.map(({ tags, layers, config }, at) => {
      const rootfs = { type: "layers", diff_ids: layers.map((layer) => `sha256:${digests.get(layer)}`) };
      const platform = { architecture: debianArchitecture(process), os: "linux" };
      const history = layers.map((layer) => ({ created: new Date(0), created_by: basename(layer) }));
      putFile(
        folder,
        `${at}.json`,
        JSON.stringify({
          ...platform,
          created: new Date(0),
          config: { Env: [PATH], ...config },
          rootfs,
          history,
        }),
      );
      return {
        Config: `${at}.json`,
        RepoTags: tags,
        Layers: layers.map((layer) => `${digests.get(layer)}.tar`),
      };
    });
    putFile(folder, "manifest.json", JSON.stringify(manifest));
  });
}

/** Equal contents give an equal layer, so an engine does not unpack it again. */
export function writeLayer(file: string, fill: (root: string) => void): string {
  return writeTar(file, ["--numeric-owner", "--mode=go+rX"], fill);
}

export function putFile(root: string, path: string, text: string, mode = 0o644): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text, { mode });
}

/** Copies programs of this machine into `folder`, with their shared libraries. */
export function putPrograms(root: string, folder: string, programs: readonly string[]): void {
  for (const program of programs) copyInto(join(root, folder), program);
  putLibraries(root, programs);
}

export function putLibraries(root: string, programs: readonly string[]): void {
  // ldd also fails for scripts and static programs, which need no libraries.
  const lines = spawnSync("ldd", programs, { encoding: "utf8" }).stdout.split("\n");
  for (const library of new Set(lines.flatMap((line) => /^\t[^/]*(\/.*) \(0x/.exec(line)?.[1] ?? [])))
    copyInto(join(root, library.startsWith("/lib64/") ? "usr/lib64" : "usr/lib"), library);
}

function copyInto(folder: string, file: string): void {
  cpSync(file, join(folder, basename(file)), { dereference: true });
}

function writeTar(file: string, options: readonly string[], fill: (folder: string) => void): string {
  mkdirSync(dirname(file), { recursive: true });
  const folder = mkdtempSync(`${file}.`);
  try {
    fill(folder);
    execFileSync("tar", [...options, "--sort=name", "--mtime=@1", "-cf", `${folder}.new`, "-C", folder, "."]);
    renameSync(`${folder}.new`, file);
    return file;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

export function sha256Of(file: string): string {
  return execFileSync("openssl", ["sha256", "-binary", file]).toString("hex");
}
