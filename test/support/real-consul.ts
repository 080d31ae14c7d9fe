/** Runs a real Consul, as the reference for tests and benchmarks of the agent's Consul API. */
import assert from "node:assert/strict";

import { startProgram } from "../bench/support/program.js";
import { freeDnsPort, freePort } from "./free-port.js";
import { needProgram } from "./needs.js";
import { until } from "./until.js";

export type RealConsul = {
  /** `http://127.0.0.1:PORT` */
  readonly url: string;
  /** Sends a write to `/v1/PATH`. @throws AssertionError unless Consul accepts it. */
  readonly put: (path: string, body: unknown) => Promise<void>;
  readonly stop: () => Promise<void>;
};

/** Starts `consul agent -dev` on loopback, and resolves when it has registered itself as the node `consul`. */
export async function startRealConsul(): Promise<RealConsul> {
  // Gossip needs its port for UDP too.
  const ports = { http: await freePort(), server: await freePort(), serf_lan: await freeDnsPort() };
  const settings = [
    "disable_update_check = true",
    "disable_coordinates = true",
    "connect { enabled = false }",
    ...Object.entries({ ...ports, serf_wan: -1, dns: -1, grpc: -1 }).map(
      ([name, port]) => `ports { ${name} = ${port} }`,
    ),
  ];
  const consul = await startProgram({
    command: needProgram("consul"),
    args: [
      ...["agent", "-dev", "-node=consul", "-bind=127.0.0.1", "-client=127.0.0.1", "-log-level=err"],
      ...settings.map((setting) => `-hcl=${setting}`),
    ],
    readyWhen: null,
  });
  const url = `http://127.0.0.1:${ports.http}`;
  const isRegistered = async (): Promise<boolean> =>
    (await (await fetch(`${url}/v1/health/state/passing`)).text()).includes("serfHealth");
  try {
    await until(
      () => isRegistered().catch(() => false),
      () => `Consul is ready:\n${consul.output()}`,
    );
  } catch (thrown) {
    await consul.stop();
    throw thrown;
  }
  const put: RealConsul["put"] = async (path, body) => {
    const response = await fetch(`${url}/v1/${path}`, { method: "PUT", body: JSON.stringify(body) });
    assert.equal(response.status, 200, `PUT ${path}: ${await response.text()}`);
  };
  return { url, put, stop: () => consul.stop() };
}
