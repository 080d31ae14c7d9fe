/** A real Envoy that reads its configuration from files and does not connect to a coordinator. */
import assert from "node:assert/strict";
import { readdir, stat, unlink, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";

import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { startEnvoy } from "../support/envoy.js";
import { freePorts } from "../support/free-port.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import { longTest } from "../support/effort.js";

longTest(
  "a node change rewrites only its endpoints, servers update while options are rejected, and a deleted file is restored",
  async (t) => {
    const [first, second] = [await startWebServer(), await startWebServer()];
    for (const server of [first, second]) atEnd(t, () => server.stop());
    const [port = 0, admin = 0] = await freePorts(2);
    const yamlWith = (keys: string, bind = ""): string => `
clusters:
  web: {type: http, nodes: ["${first.addr}", "${second.addr}"], pass_without_checks: true}
balancers:
  edge: {type: envoy, mode: file, path: FOLDER/envoy.yaml, clusters: web, bind: ["127.0.0.1:${port}"${bind}]${keys}}
`;
    const tier = await startTestTier({ yaml: yamlWith("") });
    atEnd(t, () => tier.stop());
    const duckctl = (...args: readonly string[]): Promise<string> => succeed(tier, ...args);
    await duckctl("wait", "balancers", "edge", "--timeout", "1m");
    const folder = join(tier.folder, "envoy.yaml.d");
    const versions = async (): Promise<ReadonlyMap<string, number>> => {
      const files = (await readdir(folder)).filter((file) => !file.startsWith("."));
      return new Map(
        await Promise.all(files.map(async (file) => [file, (await stat(join(folder, file))).ino] as const)),
      );
    };
    const envoy = await startEnvoy({ file: join(tier.folder, "envoy.yaml") });
    atEnd(t, () => envoy.stop());
    const answers = async (count: number): Promise<ReadonlySet<string>> => {
      const seen = new Set<string>();
      for (let request = 0; request < count; request++) {
        const before = [first.requests(), second.requests()];
        const response = await fetch(`http://127.0.0.1:${port}/`);
        assert.equal(response.status, 200);
        await response.text();
        seen.add(first.requests() > (before[0] ?? 0) ? first.addr : second.addr);
      }
      return seen;
    };
    await until(async () => (await answers(4).catch(() => new Set())).size === 2, "answers of both servers");

    const before = await versions();
    await duckctl("nodes", "drain", "web", first.addr, "--yes");
    await duckctl("wait", "balancers", "edge");
    await until(async () => !(await answers(10)).has(first.addr), "no more requests at the first");
    const after = await versions();
    assert.deepEqual(
      [...after].filter(([file, id]) => before.get(file) !== id).map(([file]) => file),
      ["endpoints-web.json", "rendered.json"],
    );

    const apply = async (yaml: string): Promise<void> => {
      const file = join(tier.folder, "next.yaml");
      await writeFile(file, yaml.replaceAll("FOLDER", tier.folder));
      await duckctl("config", "apply", file, "--yes");
    };
    await apply(yamlWith("", `, "127.0.0.1:${admin} ssl crt /nowhere.pem"`));
    await tier.eventually(["balancers", "get", "edge"], ({ out }) => /Envoy rejected .*nowhere/.test(out));
    await duckctl("nodes", "undrain", "web", first.addr);
    await duckctl("nodes", "drain", "web", second.addr, "--yes");
    await until(async () => !(await answers(10)).has(second.addr), "no more requests at the second");

    // A stop that is noticed only after the next change would roll that change back.
    const client = connect(port, "127.0.0.1").on("error", () => undefined);
    atEnd(t, () => client.destroy());
    await tier.eventually(["balancers", "list", "-o", "json"], ({ out }) => /"connections": [1-9]/.test(out));
    await envoy.stop();
    await tier.eventually(["status"], ({ out }) => out.includes("stopped listening"));
    await apply(yamlWith(`, admin: "127.0.0.1:${admin}"`));
    await tier.eventually(["balancers", "list", "edge"], ({ out }) =>
      /failed .*Cannot reach Envoy's admin interface/.test(out),
    );
    const again = await startEnvoy({ file: join(tier.folder, "envoy.yaml"), admin: `127.0.0.1:${admin}` });
    atEnd(t, () => again.stop());
    await duckctl("wait", "balancers", "edge", "--timeout", "1m");
    const [row] = JSON.parse(await duckctl("balancers", "list", "edge", "-o", "json")) as {
      proxies: { wanted: string; observed: string }[];
    }[];
    assert.ok(row?.proxies[0]?.wanted);
    assert.equal(row.proxies[0].observed, row.proxies[0].wanted);

    await unlink(join(folder, "endpoints-web.json"));
    await until(async () => (await versions()).has("endpoints-web.json"), "the file that was removed");
    assert.match(
      (await tier.duckctl("balancers", "bootstrap", "edge")).err,
      /start Envoy with the file in its "path" setting/,
    );
  },
);

longTest(
  "a configuration that the running Envoy rejects is rolled back, and node changes still apply",
  async (t) => {
    const [first, second] = [await startWebServer(), await startWebServer()];
    for (const server of [first, second]) atEnd(t, () => server.stop());
    const [port = 0, admin = 0, other = 0] = await freePorts(3);
    const yamlWith = (bind: string): string => `
clusters:
  web: {type: http, nodes: ["${first.addr}", "${second.addr}"], pass_without_checks: true}
balancers:
  edge:
    {type: envoy, mode: file, path: FOLDER/envoy.yaml, admin: "127.0.0.1:${admin}", program: /nowhere, clusters: web, bind: ["127.0.0.1:${port}"${bind}]}
`;
    const tier = await startTestTier({ yaml: yamlWith("") });
    atEnd(t, () => tier.stop());
    await tier.eventually(["balancers", "list", "edge"], ({ out }) =>
      /failed .*Cannot reach Envoy's admin interface/.test(out),
    );
    const envoy = await startEnvoy({ file: join(tier.folder, "envoy.yaml") });
    atEnd(t, () => envoy.stop());
    assert.equal((await tier.duckctl("wait", "balancers", "edge", "--timeout", "1m")).code, 0);

    const next = join(tier.folder, "next.yaml");
    const refused = `, "127.0.0.1:${other} ssl crt /nowhere.pem"`;
    await writeFile(next, yamlWith(refused).replaceAll("FOLDER", tier.folder));
    assert.equal((await tier.duckctl("config", "apply", next, "--yes")).code, 0);
    const { out } = await tier.eventually(["balancers", "get", "edge"], ({ out: text }) =>
      /Envoy (rejected the update of|cannot load) .*nowhere/.test(text),
    );
    if (!out.includes("cannot load the certificate"))
      assert.match(envoy.output(), /rejected: Invalid path: \/nowhere\.pem/);

    assert.equal((await tier.duckctl("nodes", "drain", "web", first.addr, "--yes")).code, 0);
    await tier.eventually(["balancers", "get", "edge"], ({ out }) =>
      out.includes("only its servers are updated"),
    );
    await until(async () => {
      const before = first.requests();
      for (let request = 0; request < 10; request++)
        assert.equal((await fetch(`http://127.0.0.1:${port}/`)).status, 200);
      return first.requests() === before;
    }, "no more requests at the first");
  },
);
