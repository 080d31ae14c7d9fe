/**
 * Copies standard input to standard output, and replaces each position in a bundle with its source file, line and column.
 * Usage: node bin/map-trace.js < TRACE
 */
"use strict";
const { existsSync, readFileSync } = require("node:fs");
const { SourceMap } = require("node:module");
const path = require("node:path");
const { createInterface } = require("node:readline");

const POSITION = /\b(duck[a-z-]+\.js):(\d+):(\d+)/g;

/** @type {Map<string, SourceMap>} */
const maps = new Map();

createInterface({ input: process.stdin }).on("line", (line) =>
  console.log(line.replaceAll(POSITION, toSourcePosition)),
);

/** @param {string} position @param {string} bundle @param {string} line @param {string} column */
function toSourcePosition(position, bundle, line, column) {
  const origin = mapOf(bundle)?.findOrigin(Number(line), Number(column));
  if (origin === undefined || !("fileName" in origin)) return position;
  return `${origin.fileName}:${origin.lineNumber}:${origin.columnNumber}`;
}

/** @param {string} bundle */
function mapOf(bundle) {
  const file = path.join(__dirname, "..", "dist", "bundles", `${bundle}.map`);
  if (!maps.has(bundle) && existsSync(file))
    maps.set(bundle, new SourceMap(JSON.parse(readFileSync(file, "utf8"))));
  return maps.get(bundle);
}
