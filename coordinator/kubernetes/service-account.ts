import { readFile } from "node:fs/promises";
import { isIPv6 } from "node:net";
import type { KubernetesConfig } from "../../common/config/model.js";
import { messageOf } from "../../common/errors.js";
import { KubernetesError } from "./api-error.js";

export type AccountSettings = Pick<KubernetesConfig, "server" | "namespace" | "caFile" | "tokenFile">;
export type ServiceAccount = Readonly<Record<"server" | "namespace" | "ca" | "token", string>>;

const MOUNT = "/var/run/secrets/kubernetes.io/serviceaccount";

/** Call it for every request, because the kubelet replaces the token and the CA while the pod runs. */
export async function readServiceAccount(
  settings: AccountSettings,
  env: Readonly<NodeJS.ProcessEnv>,
): Promise<ServiceAccount> {
  return {
    server: settings.server?.replace(/\/$/, "") ?? inClusterServer(env),
    token: await read(settings.tokenFile ?? `${MOUNT}/token`, "token_file"),
    ca: await read(settings.caFile ?? `${MOUNT}/ca.crt`, "ca_file"),
    namespace: settings.namespace ?? (await read(`${MOUNT}/namespace`, "namespace")),
  };
}

function inClusterServer(env: Readonly<NodeJS.ProcessEnv>): string {
  const { KUBERNETES_SERVICE_HOST: host = "", KUBERNETES_SERVICE_PORT: port = "443" } = env;
  if (host !== "") return `https://${isIPv6(host) ? `[${host}]` : host}:${port}`;
  throw new KubernetesError(
    "The address of the Kubernetes API server is unknown: KUBERNETES_SERVICE_HOST is not set",
    "Run the coordinator in a pod, or set coordinator.kubernetes.server",
  );
}

async function read(path: string, key: string): Promise<string> {
  const hint = `Set automountServiceAccountToken: true for the coordinators' pods, or correct coordinator.kubernetes.${key}`;
  const text = await readFile(path, "utf8").catch((thrown: unknown) => {
    throw new KubernetesError(`Cannot read ${path}: ${messageOf(thrown)}`, hint);
  });
  if (text.trim() === "") throw new KubernetesError(`${path} is empty`, hint);
  return text.trim();
}
