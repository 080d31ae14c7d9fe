/// <reference lib="es2024.arraybuffer" />
/**
 * Runs a program from its bundle in dist/bundles/, with the V8 code cache beside it if that cache is valid.
 * This folder is CommonJS because Node's ES module loader adds 10 ms and 2 MB to every start.
 */
"use strict";
const { closeSync, fstatSync, openSync, readSync, statSync } = require("node:fs");
const path = require("node:path");
const { crc32 } = require("node:zlib");

const { compileBundle, createCache, isCacheValid, runBundle } = require("./bundle-format.js");

const DIST = path.join(__dirname, "..", "dist");

/** @param {string} program */
function start(program) {
  let script;
  try {
    ({ script } = compile(program));
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code !== "ENOENT") throw error;
    process.stderr.write(`error: Cannot start ${program}: it is not built yet\n  run: npm run build\n`);
    process.exit(1);
  }
  run(script);
}

/**
 * Reads the whole program, including the parts that it initializes on first use. A running daemon therefore does not
 * depend on files that an upgrade replaces.
 * @param {string} program
 * @param {string} [dist]
 * @returns The script, whether V8 accepted the cache, and a function that serializes what V8 has compiled so far.
 */
function compile(program, dist = DIST) {
  const cacheFile = path.join(dist, "bundles", `${program}.cache`);
  const source = readOutsideHeap(path.join(dist, "bundles", `${program}.js`));
  const seed = fingerprint(source);
  const cache = readCache(cacheFile, seed);
  const script = compileBundle(program, source, cache);
  // V8 has copied both.
  source.buffer.resize(0);
  cache?.buffer.resize(0);
  const serialize = () => createCache(script, seed);
  return { script, isCached: script.cachedDataRejected === false, cacheFile, serialize };
}

/** @param {import("node:vm").Script} script */
function run(script, dist = DIST) {
  runBundle(script, { require, dist, importModule: (url) => import(url) });
}

/**
 * Reads a file into a resizable buffer, which does not come from `malloc`. After glibc has freed a block of megabytes, it
 * lets every thread keep twice as much unused memory (mallopt(3), M_MMAP_THRESHOLD).
 * @param {string} file
 */
function readOutsideHeap(file) {
  const fd = openSync(file, "r");
  try {
    const { size } = fstatSync(fd);
    const content = Buffer.from(new ArrayBuffer(size, { maxByteLength: size }), 0, size);
    for (let at = 0; at < size;) {
      const length = readSync(fd, content, at, size - at, at);
      if (length === 0) throw new Error(`${file} was truncated while it was read`);
      at += length;
    }
    return content;
  } finally {
    closeSync(fd);
  }
}

/**
 * Identifies the source and the Node build. V8 itself checks only its version number, its flags and the length of the
 * source: it would run the old code of an edited bundle, and crash on a damaged cache.
 * @param {Buffer} source
 * @returns {number | undefined} Undefined where no cache can be verified: Node 21 to 22.1 has no `crc32`.
 */
function fingerprint(source) {
  try {
    const build = [process.version, process.versions.v8, process.platform, process.arch];
    return crc32(source, crc32([...build, statSync(process.execPath).size].join(" ")));
  } catch {
    return undefined;
  }
}

/**
 * @param {string} file
 * @param {number | undefined} seed
 * @returns The content, or undefined if the file is missing, stale or damaged.
 */
function readCache(file, seed) {
  if (seed === undefined) return undefined;
  try {
    const cache = readOutsideHeap(file);
    return isCacheValid(cache, seed) ? cache : undefined;
  } catch {
    return undefined;
  }
}

module.exports = { start, compile, run };
