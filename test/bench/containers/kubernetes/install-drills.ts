/** The ways to install the chart. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";

import { VERSION } from "../../../../common/version.js";
import { CHECKOUT, inLab, labFolder } from "../lab.js";
import { callOnce } from "../plain-client.js";
import { eventually, helm, kubectl } from "./api.js";
import { checkDataset, loadDataset } from "./dataset.js";
import { SWITCHOVER, UNDISTURBED, missedGoals } from "./drill.js";
import type { Drill } from "./drill.js";
import { untilHealthy, untilReplaced } from "./health.js";
import { CHART, Release } from "./release.js";
import { Traffic } from "./traffic.js";

const RELEASED_COMMIT = "95cf17f6";

export async function install(): Promise<Release> {
  await helm("install", "cache", CHART);
  return opened(Release.open("cache"));
}

/** Returns the release when it is healthy. */
export async function opened(opening: Promise<Release>): Promise<Release> {
  const release = await opening;
  await untilHealthy(release);
  return release;
}

export const INSTALL_DRILLS: readonly Drill[] = [
  {
    name: "second-release",
    title: "Second release: Valkey, `helm template`",
    goal: UNDISTURBED,
    async run() {
      const manifests = await renderValkeyRelease();
      await inLab(["kubectl", "apply", "-f", "-"], { input: manifests });
      const second = await Release.open("sessions", ["sessions-secrets"]);
      await untilHealthy(second);
      assert.equal(await second.info(second.target().host, "server_name"), "valkey");
      assert.deepEqual(
        await callOnce(second.target(), "KEYS", "*:*"),
        [],
        "The second release has the data of the first",
      );

      const traffic = new Traffic(second);
      try {
        await traffic.untilWriting();
        await kubectl("delete", "pod", (await second.primary()).name);
        // A GitOps tool applies the manifests again, which must not undo the switchover.
        await inLab(["kubectl", "apply", "-f", "-"], { input: manifests });
        await untilHealthy(second);
      } finally {
        assert.deepEqual(missedGoals(SWITCHOVER, await traffic.stop()), []);
      }
      await inLab(["kubectl", "delete", "-f", "-"], { input: manifests });
      await untilRemoved(second);
    },
  },
  {
    name: "released-chart",
    title: "Upgrade from the released chart",
    goal: SWITCHOVER,
    async install() {
      const folder = mkdtempSync(join(labFolder(), "tmp/chart-"));
      const input = execFileSync("git", ["archive", `${RELEASED_COMMIT}:${CHART}`], { cwd: CHECKOUT });
      execFileSync("tar", ["-x", "-C", folder], { input });
      await helm("install", "cache", folder, "--set", `image.tag=${VERSION}`);
      return opened(Release.open("cache"));
    },
    async run(release) {
      const pods = await release.pods();
      await release.upgrade();
      await untilReplaced(release, pods);
    },
  },
  {
    name: "reinstall",
    title: "Uninstall and reinstall",
    goal: null,
    async run() {
      const first = await install();
      await loadDataset(first.target());
      await helm("uninstall", "cache");
      await untilRemoved(first);
      const second = await install();
      assert.equal(second.target().password, first.target().password, "The password changed");
      await checkDataset(second.target());

      // The way back to an older version, which cannot read the coordinators' data.
      const primary = await second.primary();
      await helm("uninstall", "cache");
      await untilRemoved(second);
      await kubectl("delete", "pvc", "-l", "app.kubernetes.io/component=coordinator");
      await helm("install", "cache", CHART);
      await eventually(() => second.duckctl("nodes", "promote", "cache", `${second.hostOf(primary)}:6379`));
      await checkDataset((await opened(Release.open("cache"))).target());
    },
  },
];

async function renderValkeyRelease(): Promise<string> {
  const folder = mkdtempSync(join(labFolder(), "tmp/secrets-"));
  await inLab([process.execPath, "bin/duckctl.js", "secrets", "init", "--dir", folder]);
  await kubectl("create", "secret", "generic", "sessions-secrets", `--from-file=${folder}`);
  const values = [
    "auth.existingSecret=sessions-secrets",
    "trust.existingSecret=sessions-secrets",
    "redis.image.repository=valkey/valkey",
    "redis.image.tag=9",
  ];
  return helm("template", "sessions", CHART, "--set-string", values.join());
}

async function untilRemoved(release: Release): Promise<void> {
  await eventually(async () =>
    assert.equal((await release.pods()).length, 0, `${release.name} still has pods`),
  );
}
