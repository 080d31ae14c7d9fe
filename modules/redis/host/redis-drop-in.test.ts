import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { dropInText } from "./redis-drop-in.js";

const PRE_STOP = "/usr/bin/duck-agent pre-stop --pid ${MAINPID} -c /etc/clusterduck/clusterduck.yaml";
const DEBIAN = `# /lib/systemd/system/redis-server.service
[Service]
ExecStart=/usr/bin/redis-server /etc/redis/redis.conf --supervised systemd --daemonize no
`;
const FOLDER = "# /etc/systemd/system/redis-server.service.d";
const PACKAGED = readFileSync(
  new URL("../../../deploy/systemd/redis-server.service.d/clusterduck.conf", import.meta.url),
  "utf8",
);

test("Debian's unit gets the drop-in that the package contains, and only once", () => {
  assert.equal(dropInText(DEBIAN, PRE_STOP), PACKAGED.replaceAll(/^(#.*)?\n/gm, ""));
  assert.equal(dropInText(`${DEBIAN}\n${FOLDER}/clusterduck.conf\n${PACKAGED}`, PRE_STOP), null);
});

test("the drop-in keeps the start command that is in effect", () => {
  const own = `${FOLDER}/10-own.conf\n[Service]\nExecStart=\nExecStart = /opt/valkey %i.conf \\\n  --port=7000\n`;

  const text = dropInText(`${DEBIAN}\n${own}`, PRE_STOP) ?? "";

  assert.match(text, /^ExecStart=\/opt\/valkey %i\.conf +--port=7000 --replicaof 127\.0\.0\.1 0$/m);
});

test("the drop-in names a stop command that it replaces", () => {
  assert.match(
    dropInText(`${DEBIAN}ExecStop=/opt/save-and-stop\n`, PRE_STOP) ?? "",
    /^# .*\/opt\/save-and-stop/m,
  );
});

test("a drop-in that another one would override is refused", () => {
  const override = (line: string): string => `${DEBIAN}\n${FOLDER}/override.conf\n[Service]\n${line}\n`;

  for (const line of ["ExecStart=\nExecStart=/opt/redis", "ExecStop=\nExecStop=/bin/true"])
    assert.throws(() => dropInText(override(line), PRE_STOP), /override\.conf would override/);
  assert.notEqual(dropInText(override("LimitNOFILE=100000"), PRE_STOP), null);
  const fenced = dropInText(override("ExecStart=\nExecStart=/opt/redis --replicaof 127.0.0.1 0"), PRE_STOP);
  assert.doesNotMatch(fenced ?? "ExecStart", /ExecStart/);
});
