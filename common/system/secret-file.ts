import { readFile, stat } from "node:fs/promises";

import { ClusterduckError, messageOf } from "../errors.js";
import { describeIrregular } from "./irregular-file.js";

/** Nobody's secret is longer: whoever names such a file means another one. Bytes. */
const BYTES_MAX = 16 * 1024;

/**
 * The secret in a file. A file that is none is not even opened: a device may never end, and a pipe never begin.
 * @param key What the configuration calls the file, such as `passphrase_file`.
 * @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID with the file and what is wrong with it.
 */
export async function readSecretFile(file: string, key: string): Promise<string> {
  try {
    const found = await stat(file);
    const irregular = describeIrregular(found);
    if (irregular !== null) throw unfit(file, key, `it is ${irregular}, not a regular file`);
    if (found.size > BYTES_MAX)
      throw unfit(file, key, `it is ${found.size} bytes long, and the limit is ${BYTES_MAX}`);
    // Editors and `echo` end a file with a line break.
    return (await readFile(file, "utf8")).replace(/\r?\n$/, "");
  } catch (thrown) {
    throw thrown instanceof ClusterduckError ? thrown : unreadable(file, key, thrown);
  }
}

function unfit(file: string, key: string, problem: string): ClusterduckError {
  const secret = key.replace(/_file$/, "");
  return new ClusterduckError("CONFIG_INVALID", `Cannot use ${key} "${file}": ${problem}`, {
    hint: `Use a file that contains only the ${secret}. To generate one: openssl rand -base64 24 > FILE`,
  });
}

function unreadable(file: string, key: string, cause: unknown): ClusterduckError {
  const { code } = cause as NodeJS.ErrnoException;
  const why = code === "ENOENT" ? "no such file" : code === "EACCES" ? "permission denied" : messageOf(cause);
  return new ClusterduckError("CONFIG_UNREADABLE", `Cannot read ${key} "${file}": ${why}`, {
    cause,
    hint:
      code === "ENOENT"
        ? "Copy the file from another coordinator, or generate it: openssl rand -base64 24 > FILE"
        : "Give the user that runs this program read access to the file",
  });
}
