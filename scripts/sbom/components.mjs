/** Lists the third-party code and fonts in the bundles, from esbuild's record of what it wrote. */
import { readFileSync } from "node:fs";
import { basename, join } from "node:path";

import { noticeProblem, standardNotice } from "./licences.mjs";
import { noticesInComments, noticesOf } from "./notices.mjs";
import { OMITTED_COPYRIGHTS, VENDORED } from "./supplements.mjs";

/**
 * @typedef {object} Component
 * @property {string} name
 * @property {string} [version] Only npm packages have one.
 * @property {string | undefined} [integrity] The hash of the package's tarball, from package-lock.json.
 * @property {string} licence An SPDX expression.
 * @property {string[]} notices
 * @property {string[]} bundles The programs that contain it, and "web" for the web UI.
 *
 * @typedef {{ path: string, bundle: string }} Input
 */

const PACKAGE_FOLDER = /^.*node_modules\/(?:@[^/]+\/)?[^/]+(?=\/)/;
const BINARY_FILE = /\.(woff2?|[ot]tf|wasm|node)$/;

/**
 * @param {string} root
 * @param {readonly import("esbuild").Metafile[]} metafiles With paths relative to `root`.
 * @returns {Component[]}
 * @throws Error that names every component whose notice is incomplete.
 */
export function bundledComponents(root, metafiles) {
  const inputs = metafiles.flatMap(inputsOf);
  const components = [...packagesIn(root, inputs), ...vendoredIn(inputs)];
  const problems = [
    ...components.flatMap((each) => noticeProblem(each) ?? []),
    ...undeclaredCopies(root, inputs),
  ];
  if (problems.length > 0)
    throw new Error(
      `Cannot build: licence notices are missing\n  ${problems.join("\n  ")}\nAdd them to scripts/sbom/supplements.mjs, or stop bundling this code`,
    );
  return components;
}

/** Omits the files that tree shaking removed. @param {import("esbuild").Metafile} metafile @returns {Input[]} */
function inputsOf({ outputs }) {
  return Object.entries(outputs).flatMap(([output, { inputs }]) => {
    const bundle = /web\/assets\/[^/]+$/.test(output) ? "web" : basename(output, ".js");
    return Object.entries(inputs).flatMap(([path, { bytesInOutput }]) =>
      // esbuild appends import attributes to the path.
      bytesInOutput > 0 ? [{ path: path.replace(/ with \{[^{]*$/, ""), bundle }] : [],
    );
  });
}

/** @param {string} root @param {readonly Input[]} inputs */
function packagesIn(root, inputs) {
  /** @type {Map<string, Input[]>} */
  const folders = new Map();
  for (const input of inputs) {
    const [folder] = PACKAGE_FOLDER.exec(input.path) ?? [];
    if (folder !== undefined) folders.set(folder, [...(folders.get(folder) ?? []), input]);
  }
  const lock = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"));
  /** @type {Map<string, Component>} */
  const packages = new Map();
  for (const [folder, used] of [...folders].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const { name, version, license } = JSON.parse(readFileSync(join(root, folder, "package.json"), "utf8"));
    const id = `${name}@${version}`;
    const licence = license?.type ?? license ?? "";
    const notices = noticesOf(
      join(root, folder),
      sorted(used.map(({ path }) => path.slice(folder.length + 1))),
    );
    const copyright = OMITTED_COPYRIGHTS[id];
    if (copyright !== undefined) notices.push(standardNotice(licence, copyright));
    const locked = lock.packages[folder.slice(folder.indexOf("node_modules/"))];
    // npm may install one version in several folders.
    const other = packages.get(id);
    packages.set(id, {
      name,
      version,
      integrity: locked?.version === version ? locked.integrity : undefined,
      licence,
      notices: [...new Set([...(other?.notices ?? []), ...notices])],
      bundles: sorted([...(other?.bundles ?? []), ...used.map(({ bundle }) => bundle)]),
    });
  }
  return packages.values();
}

/** @param {readonly Input[]} inputs @returns {Component[]} */
function vendoredIn(inputs) {
  return VENDORED.flatMap(([part, name, licence, copyright]) => {
    const bundles = sorted(inputs.filter(({ path }) => path.includes(part)).map(({ bundle }) => bundle));
    return bundles.length === 0
      ? []
      : [{ name, licence, notices: [standardNotice(licence, copyright)], bundles }];
  });
}

/** Our own files are text and have no licence header. @param {string} root @param {readonly Input[]} inputs */
function undeclaredCopies(root, inputs) {
  return sorted(inputs.map(({ path }) => path))
    .filter((path) => !PACKAGE_FOLDER.test(path) && !VENDORED.some(([part]) => path.startsWith(part)))
    .filter((path) => BINARY_FILE.test(path) || /copyright/i.test(noticesInComments(join(root, path)).join()))
    .map((path) => `${path}: appears to be copied from another project, but is not listed as vendored`);
}

/** Also removes duplicates. @param {readonly string[]} texts */
function sorted(texts) {
  return [...new Set(texts)].sort();
}
