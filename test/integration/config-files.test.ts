/** Passes hand-written configuration files through the built coordinator, by every way of submitting one. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { truncateSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { runDuckctl } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";

longTest("text reaches a server as written, and survives config show and apply", async (context) => {
  const server = createServer((_request, response) => response.end()).listen(0, "127.0.0.1");
  context.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const addr = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const requested = once(server, "request") as Promise<[IncomingMessage, ServerResponse]>;
  const clusters = `
x-check: &check {type: http, timeout: 60, headers: {X-Api-Key: 0123, X-Api-Version: 1.10}}
clusters: {web: {type: http, nodes: [{addr: ${addr}, rack: 007}], health_checks: [*check]}}`;
  const { folder, program, grpc } = await startCoordinatorProgram(
    context,
    coordinatorYaml(clusters),
    undefined,
    [],
    ["--dev"],
  );
  const duckctl = (...args: string[]) => runDuckctl(args, { env: { DUCK_SERVER: grpc } });

  const [{ headers }] = await requested;
  const shown = (await duckctl("config", "show")).out;
  const file = join(folder, "notepad.yaml");
  writeFileSync(file, `\ufeff${shown}`, "utf16le");
  const applied = await duckctl("config", "apply", file);
  const added = await duckctl("nodes", "add", "web", "127.0.0.1:1", "version=1.10", "wieght=2");
  const node = await duckctl("nodes", "get", "127.0.0.1:1", "-o", "json");
  const drained = await duckctl("nodes", "drain", addr, "--for", "5");

  assert.deepEqual([headers["x-api-key"], headers["x-api-version"]], ["0123", "1.10"]);
  assert.match(shown, /X-Api-Key: masked-secret-/);
  assert.match(
    applied.err,
    /^warning: .*notepad\.yaml:2:\d+: .*timeout: .*did you mean 60s.*\nNo changes\n$/,
  );
  assert.match(added.err, /did you mean "weight"/);
  assert.deepEqual((JSON.parse(node.out) as { attributes: unknown }).attributes, {
    version: "1.10",
    wieght: 2,
  });
  assert.match(drained.err, /^warning: --for 5: .*did you mean 5s/);
  assert.match(String((await program.event(({ event }) => event === "config.warning"))["message"]), /60s/);
});

longTest("an oversized configuration is refused by duckctl and through gRPC", async (context) => {
  const { folder, grpc, control } = await startCoordinatorProgram(context, coordinatorYaml(""));
  const list = `[${"1,".repeat(200_000)}1]`;
  const file = join(folder, "huge.yaml");
  writeFileSync(file, "");
  truncateSync(file, 2 ** 32);

  for (const command of ["validate", "diff", "apply"]) {
    const { code, err } = await runDuckctl(["config", command, file], { env: { DUCK_SERVER: grpc } });
    assert.equal(code, 2);
    assert.match(err, /the limit is 16 MiB/);
  }
  await assert.rejects(control.applyConfig({ yaml: `clusters: ${list}` }), /more than 100000 entries/);
});
