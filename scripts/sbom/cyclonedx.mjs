/** Writes the software bill of materials (SBOM) as CycloneDX 1.6. It has no timestamp, so equal inputs give equal bytes. */
import { createHash } from "node:crypto";

/** @typedef {{ "bom-ref": string } & Record<string, unknown>} Entry */

export const SBOM_FILE = "sbom.cdx.json";

/** Keys of `process.versions` that are not libraries inside Node. */
const NOT_LIBRARIES = new Set(["node", "modules", "napi", "unicode"]);

/**
 * @param {{ name: string, version: string, license: string }} manifest Our package.json.
 * @param {readonly import("./components.mjs").Component[]} components
 */
export function cycloneDx({ name, version, license }, components) {
  const subject = entryOf({ name, version, licence: license, notices: [], bundles: [] });
  return serialize({ ...subject, type: "application" }, components.map(entryOf));
}

/**
 * Adds Node and the libraries inside it, for the packages that embed it.
 * @param {string} sbom
 * @param {NodeJS.ProcessVersions} versions
 */
export function withNode(sbom, versions) {
  const { metadata, components } = JSON.parse(sbom);
  const purl = `pkg:generic/node@${versions.node}`;
  const node = {
    type: "platform",
    "bom-ref": purl,
    name: "node",
    version: versions.node,
    purl,
    cpe: `cpe:2.3:a:nodejs:node.js:${versions.node}:*:*:*:*:*:*:*`,
    licenses: [{ license: { id: "MIT" } }],
    components: Object.entries(versions)
      .filter(([name, version]) => !NOT_LIBRARIES.has(name) && version !== "")
      .map(([name, version]) => ({ type: "library", "bom-ref": `node/${name}`, name, version })),
  };
  return serialize(metadata.component, [...components, node]);
}

/** @param {import("./components.mjs").Component} component @returns {Entry} */
function entryOf({ name, version, integrity, licence, bundles }) {
  const purl = version && `pkg:npm/${name.replace("@", "%40")}@${encodeURIComponent(version)}`;
  const sha512 = /^sha512-(\S+)/.exec(integrity ?? "")?.[1];
  return {
    type: "library",
    "bom-ref": purl ?? `vendored/${encodeURIComponent(name)}`,
    name,
    version,
    purl,
    hashes: sha512 && [{ alg: "SHA-512", content: Buffer.from(sha512, "base64").toString("hex") }],
    licenses: [/[ (]/.test(licence) ? { expression: licence } : { license: { id: licence } }],
    properties: bundles.map((value) => ({ name: "clusterduck:bundle", value })),
  };
}

/** @param {Entry} subject @param {readonly Entry[]} components */
function serialize(subject, components) {
  const hash = createHash("sha256")
    .update(JSON.stringify([subject, components]))
    .digest("hex");
  const document = {
    bomFormat: "CycloneDX",
    specVersion: "1.6",
    // A version 8 UUID, whose other bits the application chooses.
    serialNumber: hash.replace(/^(.{8})(.{4})(.{3})(.{3})(.{12}).*/, "urn:uuid:$1-$2-8$3-8$4-$5"),
    version: 1,
    metadata: { component: subject },
    components,
    dependencies: [{ ref: subject["bom-ref"], dependsOn: components.map((each) => each["bom-ref"]) }],
  };
  return `${JSON.stringify(document, null, 2)}\n`;
}
