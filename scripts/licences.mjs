import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";

/**
 * Collects the licence texts of all bundled packages, which must accompany any redistribution.
 * @param {string} root
 * @param {readonly string[]} inputs esbuild's input paths, relative to `root`.
 */
export async function licencesOf(root, inputs) {
  const folders = new Set(
    inputs.flatMap((input) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+(?=\/)/.exec(input) ?? []),
  );
  const texts = [...folders].sort().map(async (folder) => {
    const manifest = JSON.parse(await readFile(join(root, folder, "package.json"), "utf8"));
    const { name, version, license, author = "its authors" } = manifest;
    const files = (await readdir(join(root, folder))).filter((file) => /^(licen[cs]e|notice)/i.test(file));
    const notices = await Promise.all(files.map((file) => readFile(join(root, folder, file), "utf8")));
    // A few packages name their licence but do not include its text.
    if (notices.length === 0)
      notices.push(`By ${author.name ?? author}. Its text stands with other packages here.`);
    return [`${name} ${version}: ${license}`, ...notices.map((text) => text.trim())].join("\n\n");
  });
  return `${(await Promise.all(texts)).join(`\n\n${"-".repeat(80)}\n\n`)}\n`;
}
