/** Runs the `sh` blocks of the how-to in a fresh clone, so that Compose builds the image from the sources. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { dependencyTarballs, resolveToTarballs } from "../../../../scripts/package-test-downloads.mjs";
import { nodeLicence } from "../../../../scripts/package/notices.js";
import { findCommand } from "../../../../scripts/programs/find.mjs";
import { writeBaseImages } from "../../../support/base-images.js";
import { putFile, writeLayer } from "../../../support/image-archive.js";
import { examples } from "../examples.js";
import { CHECKOUT, inLab, labFolder } from "../lab.js";
import { withHealthChecks } from "./engine.js";

/** `podman compose` runs Docker Compose against Podman's socket. */
const PREAMBLE =
  'docker() { podman "$@"; }; export PODMAN_COMPOSE_PROVIDER=docker-compose PODMAN_COMPOSE_WARNING_LOGS=false';
const SIGN_IN = `
docker compose exec coordinator-1 cat /secrets/trust/ca.crt >"$TMPDIR/ca.crt"
token=$(docker compose exec coordinator-1 cat /secrets/trust/admin-token)
curl -fsS --cacert "$TMPDIR/ca.crt" -H "Authorization: Bearer $token" --fail-early https://localhost:8484/{,api/v1/status} >/dev/null`;

export async function runHowTo(): Promise<void> {
  const folder = mkdtempSync(join(labFolder(), "tmp/how-to-"));
  const cwd = join(folder, "clone");
  copySources(cwd);
  await inLab([
    "podman",
    "load",
    "--input",
    writeBaseImages(folder, [writeLayer(join(folder, "node"), fillNode)]),
  ]);
  await inLab(["podman", "rmi", "--ignore", "clusterduck:latest"]);
  const blocks = examples("compose.md", "sh").map((block) =>
    block.includes("admin-token") ? block + SIGN_IN : block,
  );
  // The Kubernetes lab has no Docker, so that page's `docker run` runs here.
  const secretsInit = examples("kubernetes.md", "text").find((block) => block.includes("secrets init"));
  blocks.push(`cd ${folder}`, secretsInit?.replace("VERSION", "latest") ?? "");
  const [script, log] = [join(folder, "how-to.sh"), join(labFolder(), "log/how-to.log")];
  writeFileSync(script, [PREAMBLE, ...blocks].join("\n"));

  const output = await withHealthChecks(
    inLab(["bash", "-o", "pipefail", "-c", `bash -ev ${script} 2>&1 | tee ${log}`], { cwd }),
  );

  // redis-cli exits with 0 after an error reply.
  assert.match(output, /^hello$/m, "The key did not survive the failovers");
  assert.match(output, /^valkey_version:/m, "The second project does not run Valkey");
  assert.match(readFileSync(join(folder, "secrets/ca.crt"), "utf8"), /BEGIN CERTIFICATE/);
  for (const kind of ["failover", "switchover"])
    assert.match(output, new RegExp(`redis-\\d:6379 +redis-\\d:6379 +done +${kind}`));
}

function copySources(clone: string): void {
  const files = execFileSync("git", ["ls-files", "-z", "--cached", "--others", "--exclude-standard"], {
    cwd: CHECKOUT,
    encoding: "utf8",
  });
  for (const file of files.split("\0").filter(Boolean)) cpSync(join(CHECKOUT, file), join(clone, file));
  resolveToTarballs(join(clone, "package-lock.json"));
}

/** This machine's Node and npm at the official image's paths, and the dependencies, because the lab has no network. */
function fillNode(root: string): void {
  cpSync(process.execPath, join(root, "usr/local/bin/node"));
  putFile(root, "usr/local/LICENSE", nodeLicence(process.execPath));
  cpSync(
    join(realpathSync(findCommand(["npm"]) ?? "npm"), "../.."),
    join(root, "usr/local/lib/node_modules/npm"),
    { recursive: true },
  );
  symlinkSync("../lib/node_modules/npm/bin/npm-cli.js", join(root, "usr/local/bin/npm"));
  putFile(root, "root/.npmrc", "offline=true\n");
  for (const { file } of dependencyTarballs()) cpSync(file, join(root, file));
}
