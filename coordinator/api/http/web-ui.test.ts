import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { brotliDecompressSync } from "node:zlib";
import { fastify } from "fastify";

import { addWebUi } from "./web-ui.js";

test("client-side routes get index.html, with a policy that allows only same-origin resources", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "clusterduck-page-"));
  t.after(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, "assets"));
  writeFileSync(join(folder, "index.html"), "<!doctype html>");
  writeFileSync(join(folder, "assets", "program-1.js"), "let it;");
  const server = fastify();
  t.after(() => server.close());
  await addWebUi(server, folder);
  const get = (url: string, accept = "*/*") =>
    server.inject({ url, headers: { accept, "accept-encoding": "gzip, br" } });

  const page = await get("/web/10.0.3.11:6379?cut=3", "text/html,*/*;q=0.8");
  const script = await get("/assets/program-1.js");

  assert.equal(brotliDecompressSync(page.rawPayload).toString(), "<!doctype html>");
  assert.match(String(page.headers["content-security-policy"]), /^default-src 'none'; script-src 'self'/);
  assert.equal(page.headers["cache-control"], "no-cache");
  assert.equal(brotliDecompressSync(script.rawPayload).toString(), "let it;");
  assert.match(String(script.headers["cache-control"]), /immutable/);
  for (const path of ["/favicon.ico", "/%2e%2e/secret.txt", "/../page.ts"])
    assert.equal((await get(path)).statusCode, 404, path);
  for (const path of ["/api/v2", "/assets/none.js"])
    assert.equal((await get(path, "text/html")).statusCode, 404, path);
});
