import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "../../test/support/at-end.js";
import { readSecretFile } from "./secret-file.js";

test("a secret is read without its trailing newline, also through a symbolic link", async (t) => {
  const folder = await temporaryFolder(t, "duck-passphrase-");
  const [file, link] = [join(folder, "file"), join(folder, "link")];
  await writeFile(file, " with spaces \r\n");
  await symlink(file, link);

  assert.equal(await readSecretFile(file, "passphrase_file"), " with spaces ");
  assert.equal(await readSecretFile(link, "passphrase_file"), " with spaces ");
});

test(
  "an irregular or oversized file is refused without blocking, with its name and the reason",
  { timeout: 10_000 },
  async (t) => {
    const folder = await temporaryFolder(t, "duck-passphrase-");
    const [pipe, large] = [join(folder, "pipe"), join(folder, "large")];
    execFileSync("mkfifo", [pipe]);
    await writeFile(large, "x".repeat(16_385));

    for (const [file, problem] of [
      ["/dev/zero", "it is a device, not a regular file"],
      [folder, "it is a directory, not a regular file"],
      [pipe, "it is a named pipe, not a regular file"],
      [large, "it is 16385 bytes long, and the limit is 16384"],
    ] as const) {
      await assert.rejects(readSecretFile(file, "passphrase_file"), {
        code: "CONFIG_INVALID",
        message: `Cannot use passphrase_file "${file}": ${problem}`,
        hint: /openssl rand -base64 24 > FILE/,
      });
    }
    await assert.rejects(readSecretFile(join(folder, "none"), "passphrase_file"), {
      code: "CONFIG_UNREADABLE",
      message: /passphrase_file ".*none": no such file/,
    });
  },
);
