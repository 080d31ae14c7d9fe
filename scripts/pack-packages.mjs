/**
 * V8 keeps a script's whole text in memory. Large packages that most processes never use are therefore embedded in a
 * bundle compressed, and are unpacked and initialized when one of their exports is first read.
 */
import { build } from "esbuild";
import { brotliCompressSync, constants } from "node:zlib";

/** Each must export an object, and share no state with a package outside it: it has its own copy of its dependencies. */
const PACKED = /^(undici|ws|re2js|js-yaml|@peculiar\/x509)$/;

/**
 * @param {import("esbuild").BuildOptions} options Those of the bundle.
 * @returns {import("esbuild").Plugin}
 */
export function packPackages(options) {
  /** The files of each packed package, by its name in the bundle's metafile. */
  const contained = new Map();
  return {
    name: "pack-packages",
    setup(building) {
      building.onResolve({ filter: PACKED }, ({ path }) => ({
        path,
        namespace: "packed",
        sideEffects: false,
      }));
      building.onLoad({ filter: PACKED, namespace: "packed" }, async ({ path: name }) => {
        const result = await build({ ...options, entryPoints: [name], metafile: true, write: false });
        contained.set(`packed:${name}`, Object.values(result.metafile.outputs)[0]?.inputs);
        return { contents: lazyModule(name, result.outputFiles[0]?.text ?? "") };
      });
      // The SBOM and the licence file are made from the metafile.
      building.onEnd(({ metafile }) => {
        for (const { inputs } of Object.values(metafile?.outputs ?? {}))
          for (const [name, files] of contained) {
            if (inputs[name]?.bytesInOutput) Object.assign(inputs, files);
            delete inputs[name];
          }
      });
    },
  };
}

/**
 * The proxy is a prototype, because esbuild copies the own properties of an imported module and keeps its prototype.
 * @param {string} name
 * @param {string} code
 */
function lazyModule(name, code) {
  const packed = brotliCompressSync(code, { params: { [constants.BROTLI_PARAM_QUALITY]: 6 } });
  return `let loaded;
    function load() {
      const code = require("node:zlib").brotliDecompressSync(Buffer.from("${packed.toString("base64")}", "base64"));
      const inner = { exports: {} }, scope = { module: inner, exports: inner.exports, require, __filename, __dirname };
      require("node:vm").compileFunction(String(code), Object.keys(scope), { filename: "${name}" })(...Object.values(scope));
      return inner.exports;
    }
    module.exports = Object.create(new Proxy({}, { get: (_, key) => key === "__esModule" ? false : (loaded ??= load())[key] }));`;
}
