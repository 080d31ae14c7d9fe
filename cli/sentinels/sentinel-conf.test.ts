import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { directivesIn, loadConfFile } from "../../common/redis/conf-file.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { droppedDirectives, removalWarnings, unreportedOptions } from "./carry-over.js";
import { loginToSave, sentinelLogins, serverLogin } from "./logins.js";

const conf = (...lines: readonly string[]) => directivesIn(lines.join("\r\n"), "s.conf");

test("passwords follow Redis's quoting rules, and the last line wins", () => {
  const passwords = [
    ["'a b\\n\\''", "a b\\n'"],
    ['"\\xc3\\xa4\\t\\"\\\\"', 'ä\t"\\'],
    ["#a\\n", "#a\\n"],
    ['a"b c"', "ab c"],
    ['""', undefined],
  ];
  for (const [written, password] of passwords) {
    const file = conf(
      "sentinel auth-pass cache old",
      `  SENTINEL\tAuth-Pass "cache" ${written}`,
      " # it's a comment",
      "sentinel auth-pass Cache other",
      "sentinel auth-user cache duck",
    );

    assert.deepEqual(serverLogin([conf(), file], "cache"), password && { username: "duck", password });
  }
  assert.equal(serverLogin([conf()], "__proto__"), undefined);
});

test("a line that cannot be used is an error with its place and without its text", () => {
  assert.throws(() => conf("", 'requirepass "hunter2'), {
    message: "s.conf:2: a quote is not closed, or text follows it",
  });
  assert.throws(() => serverLogin([conf('sentinel auth-pass a "\\xff"')], "a"), /s\.conf:1: .* not UTF-8/);
});

test("each password of a Sentinel stays with its own user", () => {
  const file = conf(
    "sentinel sentinel-pass peer",
    "sentinel sentinel-user admin",
    'requirepass "of \\"all\\""',
    "user ops on #abc >clear +@all",
  );

  assert.deepEqual(sentinelLogins([file, file]), [
    { username: "admin", password: "peer" },
    { password: 'of "all"' },
    { username: "ops", password: "clear" },
  ]);
});

test("a user for the health check is not saved as Sentinel's, but a newer password is", () => {
  const monitor = "sentinel monitor a h 1 1";
  const own = conf(monitor, "sentinel auth-user a sentinel", "sentinel auth-pass a old");
  const first = (user: string) => conf(`sentinel auth-user a ${user}`, "sentinel auth-pass a new");

  assert.deepEqual(loginToSave([first("duck"), own], "a"), { username: "sentinel", password: "old" });
  assert.deepEqual(loginToSave([first("duck"), conf(monitor)], "a"), {});
  for (const confs of [[first("sentinel"), own], [first("sentinel")]])
    assert.deepEqual(loginToSave(confs, "a"), { username: "sentinel", password: "new" });
});

test("include follows dir and wildcards, and a missing file or a loop is reported", async (t) => {
  const folder = await temporaryFolder(t);
  mkdirSync(join(folder, "d"));
  for (const name of ["b.conf", "a.conf", "c.old"])
    writeFileSync(join(folder, "d", name), `sentinel monitor cache h 1 1\nsentinel auth-pass cache ${name}`);
  const file = join(folder, "s.conf");

  const loaded = await loadConfFile("dir d\nINCLUDE *.conf\ninclude gone", file);

  assert.deepEqual(serverLogin([loaded], "cache"), { password: "b.conf" });
  assert.match(
    droppedDirectives([loaded], { names: ["cache"], usesTls: false }).join(),
    /include \(.*s\.conf:3: ENOENT/,
  );
  assert.match(removalWarnings([loaded], []).join(), /Delete .*a\.conf:1 after the takeover/);
  await assert.rejects(loadConfFile("include s.conf", file), /includes itself/);
});

test("every directive that is not carried over is named, without its value", () => {
  const names = [
    "port",
    "requirepass",
    "user",
    "aclfile",
    "tls-ciphers",
    "logfile",
    "__proto__",
    "rename-command",
  ];
  const options = [
    "sentinel-pass",
    "announce-ip",
    "resolve-hostnames",
    "deny-scripts-reconfig",
    "myid",
    "new-option",
  ];
  const file = conf(
    ...names.map((name) => `${name} hunter2`),
    ...options.map((name) => `sentinel ${name} hunter2`),
    "sentinel auth-user removed hunter2",
    "sentinel auth-pass cache hunter2",
    "tls-ca-cert-file hunter2",
  );

  const lines = droppedDirectives([file], { names: ["cache"], usesTls: true });

  const named = lines.flatMap((line) => /: (.*?) \(/.exec(line)?.[1]?.split(", ") ?? []);
  assert.deepEqual(named.sort(), [...names, ...options, "auth-user"].sort());
  assert.doesNotMatch(lines.join(), /hunter2/);
});

test("Redis's and Valkey's names of the reboot period are one setting", () => {
  const file = conf(
    "sentinel master-reboot-down-after-period a 1",
    "sentinel primary-reboot-down-after-period a 2",
  );

  assert.deepEqual(unreportedOptions(file, "a"), [["primary-reboot-down-after-period", "2"]]);
});

test("a password that Sentinel has rewritten without quotes is read whole", () => {
  for (const password of ["two words", "it's", '"a" b ']) {
    const file = conf(`sentinel auth-pass cache ${password}`, `sentinel sentinel-pass ${password}`, "");

    assert.deepEqual([serverLogin([file], "cache"), ...sentinelLogins([file])], [{ password }, { password }]);
  }
});
