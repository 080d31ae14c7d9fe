/**
 * Runs a program from its bundle in dist/bundles/, with the V8 code cache beside it if that cache is valid.
 * This folder is CommonJS because Node's ES module loader adds 10 ms and 2 MB to every start.
 */
"use strict";
const { readFileSync, statSync } = require("node:fs");
const path = require("node:path");
const { Script } = require("node:vm");
const { crc32 } = require("node:zlib");

const DIST = path.join(__dirname, "..", "dist");
const CHECKSUM_BYTES = 4;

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
  const source = readFileSync(path.join(dist, "bundles", `${program}.js`));
  const seed = fingerprint(source);
  const cachedData = readCache(cacheFile, seed);
  // Bundles are ASCII, so V8 stores one byte per character. The name has no folder because it is stored in the cache.
  const script = new Script(source.toString("latin1"), { filename: `${program}.js`, cachedData });
  const serialize = () => {
    const data = script.createCachedData();
    const checksum = Buffer.alloc(CHECKSUM_BYTES);
    checksum.writeUInt32LE(crc32(data, seed));
    return Buffer.concat([data, checksum]);
  };
  return { script, isCached: script.cachedDataRejected === false, cacheFile, serialize };
}

/** @param {Script} script */
function run(script, dist = DIST) {
  script.runInThisContext()(require, dist, (/** @type {string} */ url) => import(url));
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
 * A cache file is V8's data followed by a checksum of the fingerprint and that data.
 * @param {string} file
 * @param {number | undefined} seed
 * @returns The data, or undefined if the file is missing, stale or damaged.
 */
function readCache(file, seed) {
  if (seed === undefined) return undefined;
  try {
    const content = readFileSync(file);
    const data = content.subarray(0, -CHECKSUM_BYTES);
    return content.readUInt32LE(data.length) === crc32(data, seed) ? data : undefined;
  } catch {
    return undefined;
  }
}

module.exports = { start, compile, run };
