/** Builds deploy/Containerfile from the Debian package with Podman. The Compose drill builds it from the sources. */
import assert from "node:assert/strict";
import {
  chownSync,
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { VERSION } from "../../common/version.js";
import { DEBIAN_IMAGE } from "../../scripts/package-test-downloads.mjs";
import { temporaryFolder } from "../support/at-end.js";
import { writeBaseImages } from "../support/base-images.js";
import { debianPackage } from "../support/debian-host.js";
import { putFile } from "../support/image-archive.js";
import { withPodman } from "../support/podman.js";
import { until } from "../support/until.js";

const DEPLOY = fileURLToPath(new URL("../../deploy", import.meta.url));
const INSTALLED_COMPOSE = "/usr/share/doc/clusterduck/deploy/compose";
/** As in Docker, a read-only container gets no writable folders by itself. */
const RESTRICTED = [
  "--network=none",
  "--cap-drop=all",
  "--security-opt=no-new-privileges",
  "--read-only",
  "--read-only-tmpfs=false",
  "--tmpfs=/tmp",
];

test("the image runs without root, capabilities or a writable root file system", async (t) => {
  if (!existsSync(DEBIAN_IMAGE))
    return t.skip("the Debian image is not downloaded: install mmdebstrap and run npm test -- --all");
  const [folder, context] = [await temporaryFolder(t), await temporaryFolder(t)];
  await withPodman(
    t,
    async ({ output }) => {
      copyFileSync(debianPackage(), join(context, "clusterduck_1_all.deb"));
      await output("load", "--input", writeBaseImages(folder));
      await output(
        "build",
        "--network=none",
        "--pull=never",
        // By default a build asks for higher limits than its caller may have.
        "--ulimit=nofile=1024:1024",
        "--ulimit=nproc=1024:1024",
        "--layers=false",
        "-t",
        "clusterduck",
        "-f",
        join(DEPLOY, "Containerfile"),
        context,
      );
      const run = (...args: string[]): Promise<string> => output("run", ...RESTRICTED, ...args);
      const config = join(folder, "clusterduck.yaml");
      putFile(folder, "clusterduck.yaml", "coordinator: { id: c1 }\nagent: { id: a1 }\n");
      chmodSync(config, 0o644);
      const start = (name: string, ...args: string[]): Promise<string> =>
        run("--detach", `--name=${name}`, `--volume=${config}:/etc/clusterduck/clusterduck.yaml:ro`, ...args);
      const untilListed = (name: string, noun: string, id: string): Promise<unknown> =>
        until(
          () =>
            output("exec", name, "duckctl", noun, "list").then(
              (text) => text.includes(id),
              () => false,
            ),
          `${name} lists ${id}`,
        );

      await t.test("the first argument names the program, and others go to duck-coordinator", async () => {
        assert.ok((await run("clusterduck", "duckctl", "version")).startsWith(VERSION));
        assert.match(await run("clusterduck", "duck-agent", "--help"), /Usage: duck-agent/);
        assert.match(await run("clusterduck", "join", "--help"), /Usage: duck-coordinator join/);
        assert.equal(
          await output("image", "inspect", "--format={{.Config.User}}", "clusterduck"),
          "999:999\n",
        );
      });

      await t.test("a user ID without an account keeps its state in the volume", async () => {
        await start("any", "--user=54321:0", "--passwd=false", "clusterduck");
        await output("exec", "--detach", "any", "duck-agent");
        await untilListed("any", "agents", "a1");
        assert.equal(await output("exec", "any", "ls", "/var/lib/clusterduck"), "agent\ncoordinator\n");
      });

      await t.test("a volume that an earlier image created is used, and a stop is clean", async () => {
        const state = join(folder, "volume/coordinator");
        mkdirSync(state, { recursive: true, mode: 0o750 });
        chmodSync(join(folder, "volume"), 0o755);
        chownSync(state, 999, 999);
        await start(
          "old",
          `--volume=${folder}/volume:/var/lib/clusterduck`,
          "clusterduck",
          "-c",
          "/etc/clusterduck/clusterduck.yaml",
        );
        await untilListed("old", "coordinators", "c1");
        await output("stop", "--time=60", "old");
        assert.equal(await output("wait", "old"), "0\n");
        assert.notDeepEqual(readdirSync(state), []);
      });

      await t.test(
        "Compose's setup keeps its secrets, shares no CA key, and makes its configuration valid",
        async () => {
          const volumes = [
            "/opt/clusterduck",
            "/secrets/trust",
            "/secrets/agent",
            "/secrets/auth",
            `${DEPLOY}/compose/scripts:/scripts:ro`,
          ];
          const script = `
        sh /scripts/setup.sh >&2; sha256sum /secrets/*/* >/tmp/sums
        sh /scripts/setup.sh >&2; sha256sum --check --quiet /tmp/sums
        /opt/clusterduck/duck-agent --version >&2
        echo /secrets/agent/* /secrets/auth/*
        for file in ${INSTALLED_COMPOSE}/config/*.yaml; do duckctl config validate "$file" 2>&1; done`;
          const text = await run(
            "--hostname=coordinator-1",
            ...volumes.map((each) => `--volume=${each}`),
            "clusterduck",
            "sh",
            "-ec",
            script,
          );
          assert.equal(
            text.split("\n")[0],
            "/secrets/agent/agent-token /secrets/agent/ca.crt /secrets/auth/password",
          );
          assert.doesNotMatch(text, /warning/);
        },
      );

      await t.test("Compose's copy of the agent starts in an image that has only Debian's base", async () => {
        const programs = "--volume=programs:/opt/clusterduck";
        const secrets = ["trust", "agent", "auth"].map((name) => `--volume=/secrets/${name}`);
        await run(
          programs,
          ...secrets,
          `--volume=${DEPLOY}/compose/scripts:/scripts:ro`,
          "clusterduck",
          "sh",
          "/scripts/setup.sh",
        );
        const compose = readFileSync(join(DEPLOY, "compose/compose.yaml"), "utf8");
        const variables = (compose.match(/\w*PATH: .*/g) ?? []).map(
          (line) => `--env=${line.replace(": ", "=")}`,
        );

        const version = await run(programs, ...variables, "debian:bookworm-slim", "duck-agent", "--version");

        assert.ok(version.startsWith(VERSION), version);
      });
    },
    "overlay",
  );
});
