/**
 * CPU time per stream message with the direct codec, and with `toBinary` and `fromBinary` of `@bufbuild/protobuf`.
 * `node --import tsx test/bench/protobuf-codec.ts [--rounds 7]`.
 */
import { join } from "node:path";
import { temporaryFolder, withCleanup } from "../support/at-end.js";
import { readOptions } from "./support/figures.js";
import { bundleScript, measureInTurns, printSides } from "./support/side-by-side.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { rounds: 7 });

await withCleanup(async (context) => {
  const script = await bundleScript(
    "protobuf-codec-program.ts",
    join(await temporaryFolder(context), "codec.cjs"),
  );
  printSides(
    [await measureInTurns(numbers.rounds, { ours: [script, "ours"], library: [script, "library"] })],
    isJson,
  );
});
