import { readFile, stat } from "node:fs/promises";

import { ClusterduckError, messageOf } from "../errors.js";
import { describeIrregular } from "./irregular-file.js";

/** A larger file is almost certainly the wrong one. */
const BYTES_MAX = 16 * 1024;

/**
 * Reads a secret from a regular file. Reading a device or a FIFO could block forever.
 * @param key The configuration key, such as `passphrase_file`.
 * @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID
 */
export async function readSecretFile(file: string, key: string): Promise<string> {
  try {
    const stats = await stat(file);
    const irregular = describeIrregular(stats);
    if (irregular !== null) throw invalidFile(file, key, `it is ${irregular}, not a regular file`);
    if (stats.size > BYTES_MAX)
      throw invalidFile(file, key, `it is ${stats.size} bytes long, and the limit is ${BYTES_MAX}`);
    // Editors and `echo` end a file with a line break.
    return (await readFile(file, "utf8")).replace(/\r?\n$/, "");
  } catch (thrown) {
    throw thrown instanceof ClusterduckError ? thrown : unreadable(file, key, thrown);
  }
}

function invalidFile(file: string, key: string, problem: string): ClusterduckError {
  const secret = key.replace(/_file$/, "");
  return new ClusterduckError("CONFIG_INVALID", `Cannot use ${key} "${file}": ${problem}`, {
    hint: `Use a file that contains only the ${secret}. To generate one: openssl rand -base64 24 > FILE`,
  });
}

function unreadable(file: string, key: string, cause: unknown): ClusterduckError {
  const { code } = cause as NodeJS.ErrnoException;
  const reason =
    code === "ENOENT" ? "no such file" : code === "EACCES" ? "permission denied" : messageOf(cause);
  return new ClusterduckError("CONFIG_UNREADABLE", `Cannot read ${key} "${file}": ${reason}`, {
    cause,
    hint:
      code === "ENOENT"
        ? "Correct the path, or copy the file from a host that has it. For a new secret: openssl rand -base64 24 > FILE"
        : "Give the user that runs this program read access to the file",
  });
}
