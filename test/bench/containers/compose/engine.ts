/** Queries the lab's Podman through its API, which costs much less than starting a command. */
import { once } from "node:events";
import { get } from "node:http";
import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";

import { labFolder } from "../lab.js";

export type Container = {
  readonly id: string;
  readonly project: string;
  readonly service: string;
  readonly ip: string;
};

type Summary = {
  readonly Id: string;
  readonly Labels: Readonly<Record<string, string>>;
  readonly NetworkSettings: { readonly Networks?: Readonly<Record<string, { readonly IPAddress: string }>> };
};
type Health = { readonly Status: string };

export async function runningContainers(): Promise<readonly Container[]> {
  return (await query<readonly Summary[]>("/containers/json")).map(({ Id, Labels, NetworkSettings }) => ({
    id: Id,
    project: Labels["com.docker.compose.project"] ?? "",
    service: Labels["com.docker.compose.service"] ?? "",
    ip: Object.values(NetworkSettings.Networks ?? {})[0]?.IPAddress ?? "",
  }));
}

export async function passesHealthCheck(id: string): Promise<boolean> {
  return (await query<Health>(`/v5.0.0/libpod/containers/${id}/healthcheck`)).Status === "healthy";
}

/** Runs the health checks of starting containers until `work` settles. Podman leaves that to systemd, which the lab lacks. */
export async function withHealthChecks<Value>(work: Promise<Value>): Promise<Value> {
  const starting = `/containers/json?filters=${encodeURIComponent('{"health":["starting"]}')}`;
  const settled = Promise.allSettled([work]);
  while ((await Promise.race([settled, delay(2_000, null)])) === null)
    // Compose may remove a container at any moment.
    for (const { Id } of await query<readonly Summary[]>(starting).catch(() => []))
      await passesHealthCheck(Id).catch(() => false);
  return work;
}

async function query<Body>(path: string): Promise<Body> {
  const request = get({
    socketPath: join(labFolder(), "podman.sock"),
    path,
    signal: AbortSignal.timeout(60_000),
  });
  const [response] = (await once(request, "response")) as [IncomingMessage];
  const body = await json(response);
  if (response.statusCode !== 200) throw new Error(`GET ${path}: ${JSON.stringify(body)}`);
  return body as Body;
}
