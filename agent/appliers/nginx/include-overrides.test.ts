import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { temporaryFolder } from "../../../test/support/at-end.js";
import { applyIncludeOverrides, revertIncludeOverrides } from "./include-overrides.js";

const server = (include: string): string => `  server {
    # proxy_buffer_size 16k; # unless included
    proxy_set_header Host $duck_host; # unless included
    include ${include};
  }`;

test("an included file overrides only the generated lines that it conflicts with", async (t) => {
  const folder = await temporaryFolder(t);
  await mkdir(join(folder, "more"));
  const files = {
    empty: "# proxy_set_header Host a;",
    host: 'add_header A "\\"{"; proxy_set_header\n  "host" $host;',
    nested: "include m*/[a-c].conf; include nested;",
    location: "location /a { proxy_set_header Host a; proxy_busy_buffers_size 8k; }",
    buffers: "proxy_buffers 8 4k;",
    "more/a.conf": "include host;",
    "more/.hidden": "include buffers;",
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(folder, name), text);
  const enabled = (outer: string, ...includes: readonly string[]): string => {
    const rendered = ["http {", `  include ${outer};`, ...includes.map(server), "}", ""].join("\n");
    const text = applyIncludeOverrides(rendered, folder);
    assert.equal(revertIncludeOverrides(text), rendered);
    return text.match(/(?<=^ {4}proxy_)\w+/gm)?.join(" ") ?? "";
  };

  for (const include of ["empty", "absent/*.conf"])
    assert.equal(enabled("host", include), "buffer_size set_header", include);
  for (const include of ["host", "nested", "more/*"])
    assert.equal(enabled("location", include), "buffer_size", include);
  for (const include of ["location", "buffers", "absent"])
    assert.equal(enabled("empty", include), "set_header", include);
  assert.equal(enabled("buffers", "empty"), "set_header");
  assert.equal(enabled("empty", "host", "buffers"), "buffer_size set_header");
});
