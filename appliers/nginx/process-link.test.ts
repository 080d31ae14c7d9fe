import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import type { ProxyTargetConfig } from "../../common/config/schema/proxy-target.js";
import { atEnd, temporaryFolder } from "../../test/support/at-end.js";
import { startNginx } from "../../test/support/nginx.js";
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
