/** Runs the `sh` blocks of the how-to in order, in one shell. A `yaml` block that starts with `# FILE` is that file. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import { Redis } from "ioredis";

import { examples } from "../examples.js";
import { CHECKOUT, inLab, labFolder } from "../lab.js";
import { clusterIpOf, readSecret } from "./api.js";
import type { Drill } from "./drill.js";

const PAGE = "kubernetes.md";
const STOP_JOBS = "trap 'jobs -p | xargs -r kill || true' EXIT";
const OPEN_WEB_UI = "curl -fsSkL --retry 10 --retry-connrefused -o /dev/null https://localhost:8484/";

export const HOW_TO_DRILLS: readonly Drill[] = [
  { name: "how-to", title: "Commands of the how-to", goal: null, run: () => follow() },
  {
    name: "security-how-to",
    title: "Commands of the security how-to",
    goal: null,
    async run() {
      await follow("security");
      await connectAsDocumented("security");
    },
  },
];

async function follow(label?: string): Promise<void> {
  const script = examples(PAGE, "sh", label).map((block) =>
    block.includes("port-forward") ? block + OPEN_WEB_UI : block,
  );
  const cwd = writableClone();
  for (const block of examples(PAGE, "yaml", label)) {
    const file = /^# (\S+\.yaml)\n/.exec(block)?.[1];
    if (file !== undefined) writeFileSync(join(cwd, file), block);
  }
  writeFileSync(join(cwd, "how-to.sh"), [STOP_JOBS, ...script].join("\n"));

  const output = await inLab(["bash", "-evo", "pipefail", "how-to.sh"], { cwd });

  writeFileSync(join(labFolder(), "log/how-to.log"), output);
  // redis-cli exits with 0 after an error reply.
  assert.match(output, /^hello$/m, "The key was not read back");
}

/** Runs the page's ioredis example against the release that its commands have installed. */
async function connectAsDocumented(label: string): Promise<void> {
  const [{ password }, tls] = [await readSecret("cache-auth"), await readSecret("cache-tls")];
  const sentinels = [{ host: await clusterIpOf("cache-sentinel"), port: 26379 }];
  const variables = { Redis, sentinels, password, sentinelPassword: password, ca: tls["ca.crt"] };
  const client = runInNewContext(examples(PAGE, "js", label).join(""), variables) as Redis;
  const timeout = delay(30_000, "no reply", { ref: false });
  assert.equal(
    await Promise.race([client.get("greeting"), timeout]).finally(() => client.disconnect()),
    "hello",
  );
}

/** The parts of a clone that the commands use. The checkout itself is read-only in the lab. */
function writableClone(): string {
  const folder = mkdtempSync(join(labFolder(), "tmp/how-to-"));
  symlinkSync(join(CHECKOUT, "deploy"), join(folder, "deploy"));
  mkdirSync(join(folder, "node_modules/.bin"), { recursive: true });
  symlinkSync(join(CHECKOUT, "bin/duckctl.js"), join(folder, "node_modules/.bin/duckctl"));
  return folder;
}
