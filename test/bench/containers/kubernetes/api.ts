/** Drills act through kubectl and Helm, as users do. They poll over HTTPS, which takes far less CPU time from the pods. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import type { RequestOptions } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";

import { inLab, labFolder } from "../lab.js";

export const NODES = ["node1", "node2", "node3"];

export type Pod = {
  readonly name: string;
  readonly uid: string;
  readonly node: string;
  /** Empty until the pod has started. */
  readonly ip: string;
  /** Null while the pod is unready or terminating. */
  readonly readySince: string | null;
  readonly restarts: number;
};

type PodObject = {
  metadata: { name: string; uid: string; deletionTimestamp?: string };
  spec: { nodeName?: string };
  status: {
    podIP?: string;
    conditions?: { type: string; status: string; lastTransitionTime: string }[];
    containerStatuses?: { restartCount: number }[];
    initContainerStatuses?: { restartCount: number }[];
  };
};

export const kubectl = (...args: string[]): Promise<string> => inLab(["kubectl", ...args]);
export const helm = (...args: string[]): Promise<string> => inLab(["helm", ...args]);

export async function listPods(selector = ""): Promise<readonly Pod[]> {
  const { items } = await read<{ items: PodObject[] }>(`pods?labelSelector=${selector}`);
  return items.map(({ metadata, spec, status }) => {
    const ready = status.conditions?.find((each) => each.type === "Ready" && each.status === "True");
    const containers = [...(status.containerStatuses ?? []), ...(status.initContainerStatuses ?? [])];
    return {
      name: metadata.name,
      uid: metadata.uid,
      node: spec.nodeName ?? "",
      ip: status.podIP ?? "",
      readySince: metadata.deletionTimestamp === undefined ? (ready?.lastTransitionTime ?? null) : null,
      restarts: containers.reduce((sum, each) => sum + each.restartCount, 0),
    };
  });
}

/** The sorted addresses that a Service routes to. */
export async function endpointsOf(service: string): Promise<readonly string[]> {
  type Slice = { endpoints: { addresses: string[]; conditions: { ready?: boolean } }[] | null };
  const { items } = await read<{ items: Slice[] }>(
    `endpointslices?labelSelector=kubernetes.io/service-name=${service}`,
    "apis/discovery.k8s.io",
  );
  return items
    .flatMap(({ endpoints }) => endpoints ?? [])
    .flatMap(({ addresses, conditions }) => (conditions.ready === false ? [] : addresses))
    .sort();
}

export async function clusterIpOf(service: string): Promise<string> {
  return (await read<{ spec: { clusterIP: string } }>(`services/${service}`)).spec.clusterIP;
}

export async function readSecret(name: string): Promise<Readonly<Record<string, string>>> {
  const { data } = await read<{ data: Record<string, string> }>(`secrets/${name}`);
  return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, atob(value).trim()]));
}

/** Creates or replaces a Secret. */
export async function writeSecret(name: string, stringData: Readonly<Record<string, string>>): Promise<void> {
  const input = JSON.stringify({ apiVersion: "v1", kind: "Secret", metadata: { name }, stringData });
  await inLab(["kubectl", "apply", "-f", "-"], { input });
}

/** Reads objects of the default namespace. */
export function read<Value>(path: string, group = "api"): Promise<Value> {
  const file = (name: string): string => readFileSync(join(labFolder(), name), "utf8").trim();
  return getJson(`https://198.18.0.1:6443/${group}/v1/namespaces/default/${path}`, file("token"), {
    ca: file("api.crt"),
  });
}

export async function getJson<Value>(url: string, token: string, tls: RequestOptions): Promise<Value> {
  const options = {
    ...tls,
    headers: { authorization: `Bearer ${token}` },
    signal: AbortSignal.timeout(10_000),
  };
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    get(url, options, resolve).on("error", reject),
  );
  const body = await text(response);
  assert.equal(response.statusCode, 200, `GET ${url}: ${body}`);
  return JSON.parse(body) as Value;
}

/** Repeats a check until it passes. @throws its last error after the limit. */
export async function eventually<Value>(
  check: () => Value | Promise<Value>,
  limitMs = 150_000,
): Promise<Value> {
  const deadlineMs = performance.now() + limitMs;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > deadlineMs) throw error;
      await delay(500);
    }
  }
}
