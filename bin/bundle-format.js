/**
 * How a bundle is compiled and called, and the layout of its cache file: V8's data, followed by a checksum of a seed and
 * that data. Used by start.js and by the single executable.
 */
"use strict";
const { Script } = require("node:vm");
const { crc32 } = require("node:zlib");

const CHECKSUM_BYTES = 4;

/** @param {string} program @param {Buffer} source @param {Buffer} [cache] A cache file that is known to be intact. */
function compileBundle(program, source, cache) {
  const cachedData = cache?.subarray(0, -CHECKSUM_BYTES);
  // Bundles are ASCII, so V8 stores one byte per character. The name has no folder because it is stored in the cache.
  return new Script(source.toString("latin1"), { filename: `${program}.js`, cachedData });
}

/**
 * @param {Script} script
 * @param {{ require: (name: string) => unknown, dist: string, importModule: (url: string) => Promise<unknown> }} host
 */
function runBundle(script, host) {
  script.runInThisContext()(host.require, host.dist, host.importModule);
}

/** Serializes what V8 has compiled so far. @param {Script} script @param {number | undefined} seed */
function createCache(script, seed) {
  const data = script.createCachedData();
  return Buffer.concat([data, checksumOf(data, seed)]);
}

/** @param {Buffer} cache @param {number} seed */
function isCacheValid(cache, seed) {
  return checksumOf(cache.subarray(0, -CHECKSUM_BYTES), seed).equals(cache.subarray(-CHECKSUM_BYTES));
}

/** @param {Buffer} data @param {number | undefined} seed */
function checksumOf(data, seed) {
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32LE(crc32(data, seed));
  return checksum;
}

module.exports = { compileBundle, runBundle, createCache, isCacheValid };
