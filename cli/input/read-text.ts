import { readFile } from "node:fs/promises";

import { decodeConfig, readConfigText } from "../../common/config/files/read-file.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { CliIo } from "../io.js";

/** A file, or standard input for `-`. @throws ClusterduckError CONFIG_UNREADABLE */
export async function readText(file: string, io: CliIo): Promise<string> {
  if (file === "-") return (await io.readInput()).toString();
  try {
    return await readFile(file, "utf8");
  } catch (thrown) {
    throw new ClusterduckError("CONFIG_UNREADABLE", `Cannot read ${file}: ${messageOf(thrown)}`, {
      cause: thrown,
    });
  }
}

/** Like `readText`, but with the size limit and the encodings of a configuration file. */
export async function readConfigArgument(file: string, io: CliIo): Promise<string> {
  if (file !== "-") return readConfigText(file, "check the path, or use - for standard input");
  return decodeConfig(Buffer.from(await io.readInput()), fileLabel(file));
}

/** The name of a file argument in messages. */
export function fileLabel(file: string): string {
  return file === "-" ? "standard input" : file;
}
