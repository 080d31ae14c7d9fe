/** The real nginx accepts every golden file. */
import assert from "node:assert/strict";
import { readFile, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { validateStagedFile } from "../../agent/appliers/nginx/validate.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { needProgram } from "../support/needs.js";
import { NGINX_GOLDEN_DIRECTORY, nginxGoldenViews } from "../support/nginx-golden.js";
import { temporaryPaths } from "../support/nginx.js";

const MODULES = "include /etc/nginx/modules-enabled/*.conf;\n";
/** From nginx 1.25.1 on. Its replacement, `http2 on`, is an error in older releases, which get the same file. */
const HTTP2_WARNING = 'the "listen ... http2" directive is deprecated';

for (const name of Object.keys(nginxGoldenViews)) {
  test(`nginx accepts ${name}.conf`, async (t) => {
    needProgram("nginx");
    const folder = await temporaryFolder(t, "duck-golden-");
    const authority = createAuthority();
    atEnd(t, () => authority.remove());
    const { cert, key } = authority.issue(["DNS:site.test"]);
    await writeFile(join(folder, "site.pem"), cert + key);
    const golden = (await readFile(join(NGINX_GOLDEN_DIRECTORY, `${name}.conf`), "utf8"))
      .replaceAll(/\/etc\/nginx\/\w+\.pem/g, join(folder, "site.pem"))
      .replaceAll("/run/nginx/", `${folder}/`);
    const main = withMainConfig(golden).replace(/^http \{/m, `$& ${temporaryPaths(folder)}`);
    const path = join(folder, "golden.conf");
    await writeFile(path, `pid ${folder}/pid;\n${main}`);

    const validation = await validateStagedFile(
      { program: "nginx", path, extraFiles: [], reload: { kind: "none" } },
      path,
      new AbortController().signal,
    );

    assert.ok(validation.kind === "valid", JSON.stringify(validation));
    assert.deepEqual(
      validation.warnings.filter((warning) => !warning.startsWith(HTTP2_WARNING)),
      [],
    );
  });
}

/** Wraps an include file or a marker block in a minimal main configuration. */
function withMainConfig(text: string): string {
  if (text.includes("#<servers")) {
    const upstreams = text.replaceAll(/#<servers (\w+)>/g, "upstream $1 {").replaceAll("#</servers>", "}");
    return `events {}\nhttp {\naccess_log off;\n${upstreams}}\n`;
  }
  if (text.includes("within stream")) return `${MODULES}events {}\nstream {\n${text}}\n`;
  return text.includes("within http") ? `events {}\nhttp {\naccess_log off;\n${text}}\n` : text;
}

test("every golden file has a view", async () => {
  const files = await readdir(NGINX_GOLDEN_DIRECTORY);

  assert.deepEqual(
    files.sort(),
    Object.keys(nginxGoldenViews)
      .map((name) => `${name}.conf`)
      .sort(),
  );
});
