/** Runs a real Prometheus Alertmanager for the duration of a test. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd, temporaryFolder } from "./at-end.js";
import { freePort } from "./free-port.js";
import { needProgram } from "./needs.js";
import { until } from "./until.js";

export type FiringAlert = {
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: { readonly summary: string; readonly description: string };
  readonly startsAt: string;
  readonly endsAt: string;
};

export type Alertmanager = {
  readonly url: string;
  readonly alerts: () => Promise<readonly FiringAlert[]>;
  readonly stop: () => Promise<void>;
  /** Restarts Alertmanager on the same port, without its earlier alerts. */
  readonly start: () => Promise<void>;
};

export async function startAlertmanager(t: TestContext): Promise<Alertmanager> {
  const folder = await temporaryFolder(t);
  const address = `127.0.0.1:${await freePort()}`;
  const url = `http://${address}`;
  const config = join(folder, "alertmanager.yml");
  writeFileSync(config, "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n");
  const flags = [`--config.file=${config}`, `--storage.path=${folder}`, `--web.listen-address=${address}`];
  let child: ChildProcess | null = null;
  const start = async (): Promise<void> => {
    child = spawn(needProgram("alertmanager"), [...flags, "--cluster.listen-address="], { stdio: "ignore" });
    const isReady = (): Promise<boolean> =>
      fetch(`${url}/-/ready`).then(
        ({ ok }) => ok,
        () => false,
      );
    await until(isReady, "Alertmanager is ready");
  };
  const stop = async (): Promise<void> => {
    if (child?.kill("SIGKILL") === true) await once(child, "exit");
  };
  atEnd(t, stop);
  await start();
  const alerts = async (): Promise<readonly FiringAlert[]> =>
    (await (await fetch(`${url}/api/v2/alerts`)).json()) as readonly FiringAlert[];
  return { url, alerts, stop, start };
}
