/** The command line of scripts/test.mjs. docs/how-to/testing.md describes the options. */
import { parseArgs } from "node:util";

const USAGE = "npm test -- [--all | --quick] [--repeat N] [--busy] [--record] [FILE or FOLDER ...]";

/** @typedef {ReturnType<typeof readOptions>} Options */

/** Exits the process if the arguments are invalid. */
export function readOptions() {
  const { values, positionals: named } = parse();
  const { all = false, quick = false, busy = false, record = false, repeat = "1" } = values;
  if (values.help === true) {
    process.stdout.write(`usage: ${USAGE}\n`);
    process.exit(0);
  }
  if (all && quick) exitWithUsage("use either --all or --quick");
  if (!/^[1-9]\d*$/.test(repeat))
    exitWithUsage(`invalid --repeat "${repeat}": expected a whole number, 1 or more`);
  return {
    named,
    hasLongTests: all || (named.length > 0 && !quick),
    rounds: Number(repeat),
    isBusy: busy,
    isRecording: record,
    isCi: !["", "0", "false"].includes(process.env["CI"]?.toLowerCase() ?? ""),
  };
}

function parse() {
  const flag = /** @type {const} */ ({ type: "boolean" });
  try {
    return parseArgs({
      allowPositionals: true,
      options: { all: flag, quick: flag, busy: flag, record: flag, help: flag, repeat: { type: "string" } },
    });
  } catch (thrown) {
    return exitWithUsage(/** @type {Error} */ (thrown).message.split(/\.\s/)[0] ?? "");
  }
}

/** @param {string} message @returns {never} */
export function exitWithUsage(message) {
  process.stderr.write(`error: ${message}\nusage: ${USAGE}\n`);
  process.exit(2);
}
