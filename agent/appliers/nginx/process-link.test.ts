import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { atEnd, temporaryFolder } from "../../../test/support/at-end.js";
import { startNginx } from "../../../test/support/nginx.js";
import { until } from "../../../test/support/until.js";
import { createProcessLink, findNginxPrefix } from "./process-link.js";

test("nginx is recognized when its configuration, prefix and pid file have spaces in their paths", async (t) => {
  const prefix = join(await temporaryFolder(t), "my site - copy");
  const [path, pidFile] = [join(prefix, "nginx.conf"), join(prefix, "nginx.pid")];
  await mkdir(prefix);
  await writeFile(path, `pid "${pidFile}";\nerror_log stderr;\nevents {}\n`);
  const nginx = await startNginx({ file: path, pidFile, prefix });
  atEnd(t, () => nginx.stop());
  const target: Partial<ProxyTargetConfig> = {
    program: "nginx",
    path,
    extraFiles: [],
    reload: { kind: "none" },
  };
  const options = { target: target as ProxyTargetConfig, mode: "file" } as const;

  const status = await createProcessLink(options).inspect();

  assert.equal(status.kind === "known" ? status.difference : status.problem, "");
  assert.equal(await findNginxPrefix(options.target), prefix);
});

test("an nginx that was started without -c is compared by its compiled-in path", async (t) => {
  const folder = await temporaryFolder(t);
  const [program, pidFile, builtIn] = [
    join(folder, "nginx"),
    join(folder, "pid"),
    join(folder, "default.conf"),
  ];
  await writeFile(program, `#!/bin/sh\necho "configure arguments: --conf-path=${builtIn} --with-debug" >&2`, {
    mode: 0o755,
  });
  // A real nginx would read the host's configuration. These two processes have its titles, and exit when stdin closes.
  const script = '(exec -a "nginx: worker process" cat) <&0 & exec -a "nginx: master process nginx" cat';
  const master = spawn("bash", ["-c", script], { stdio: ["pipe", "ignore", "ignore"] });
  atEnd(t, () => master.stdin.end());
  await writeFile(pidFile, `${master.pid}\n`);
  const inspect = (path: string) =>
    until(async () => {
      const target = { program, path, reload: { kind: "pidFile", path: pidFile } } as ProxyTargetConfig;
      const status = await createProcessLink({ target, mode: "file" }).inspect();
      return status.kind === "known" ? status : null;
    }, "the worker");

  assert.equal((await inspect(builtIn)).difference, "");
  assert.match((await inspect(join(folder, "other.conf"))).difference, /started with ".*default\.conf"/);
});
