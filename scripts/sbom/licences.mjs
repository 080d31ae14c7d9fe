/** Validates the notices of bundled components, and writes the licence file that must accompany the bundles. */
import { existsSync, readFileSync } from "node:fs";

/** @typedef {import("./components.mjs").Component} Component */

/** Its text names no copyright holder, so one copy at the end of the file serves every component. */
const APACHE = "Apache-2.0";
const APACHE_TEXT = new URL("../../proto/gen/envoy/LICENSE", import.meta.url);

/**
 * The other licences that may be bundled, each with phrases that only occur together in its full text.
 * @type {Readonly<Record<string, readonly string[]>>}
 */
const PHRASES = {
  "0BSD": ["for any purpose with or without fee is hereby granted"],
  "BSD-2-Clause": ["redistributions in binary form must reproduce"],
  "BSD-3-Clause": ["redistributions in binary form must reproduce", "endorse or promote products"],
  ISC: ["with or without fee is hereby granted", "appear in all copies"],
  MIT: ["permission is hereby granted free of charge", "shall be included in all copies"],
  "MIT-0": ["permission is hereby granted free of charge"],
  "OFL-1.1": ["sil open font license version 1 1", "permission conditions"],
};
const LICENCE_ID = /\b(?!(?:AND|OR)\b)[\w.+-]+(?: WITH [\w.-]+)?/g;

/** @param {readonly Component[]} components */
export function licenceFile(components) {
  const sections = components.map((each) =>
    [`${titleOf(each)}: ${each.licence}`, ...each.notices].join("\n\n"),
  );
  const apache = `The text of ${APACHE}, for every component above that names it\n\n${readFileSync(APACHE_TEXT, "utf8")}`;
  return [...sections, apache].join(`\n\n${"-".repeat(80)}\n\n`);
}

/** Returns why the component may not be distributed with the notices that it has, or null. @param {Component} component */
export function noticeProblem(component) {
  const { licence, notices } = component;
  const title = titleOf(component);
  if (licence === "") return `${title}: its package.json names no licence`;
  const texts = notices.map((text) => text.toLowerCase().replaceAll(/[^a-z\d]+/g, " "));
  /** @param {string} id */
  const hasText = (id) =>
    texts.some((text) => id === APACHE || PHRASES[id]?.every((phrase) => text.includes(phrase)) === true);
  if (isSatisfied(licence, hasText)) return null;
  const reasons = (licence.match(LICENCE_ID) ?? [])
    .filter((id) => !hasText(id))
    .map((id) =>
      id === APACHE || id in PHRASES
        ? `no text of ${id}`
        : `${id} is not an accepted licence (see scripts/sbom/licences.mjs)`,
    );
  return `${title}: ${reasons.join(", ") || `"${licence}" is not an SPDX expression`}`;
}

/** A copyright line, followed by the licence's text if texts/ has it. @param {string} licence @param {string} copyright */
export function standardNotice(licence, copyright) {
  const files = (licence.match(LICENCE_ID) ?? []).map((id) => new URL(`texts/${id}.txt`, import.meta.url));
  return [copyright, ...files.filter(existsSync).map((file) => readFileSync(file, "utf8").trim())].join(
    "\n\n",
  );
}

/** Evaluates an SPDX expression, innermost parentheses first. @param {string} expression @param {(id: string) => boolean} hasText */
function isSatisfied(expression, hasText) {
  const innermost = /\(([^()]*)\)/;
  /** @param {string} flat */
  const evaluate = (flat) =>
    flat.split(" OR ").some((all) => all.split(" AND ").every((one) => one.trim() === "true"));
  let rest = expression.replaceAll(LICENCE_ID, (id) => String(hasText(id)));
  while (innermost.test(rest)) rest = rest.replace(innermost, (_all, flat) => String(evaluate(flat)));
  return evaluate(rest);
}

/** @param {Component} component */
function titleOf({ name, version }) {
  return version === undefined ? name : `${name} ${version}`;
}
