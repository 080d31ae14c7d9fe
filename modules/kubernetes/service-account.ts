import { readFileSync } from "node:fs";
import { isIPv6 } from "node:net";
import type { KubernetesConfig } from "../../common/config/schema/modules/kubernetes.js";
import { messageOf } from "../../common/errors.js";
import { KubernetesError } from "./api-error.js";

export type AccountSettings = Pick<KubernetesConfig, "server" | "namespace" | "caFile" | "tokenFile">;
export type ServiceAccount = Readonly<Record<"server" | "namespace" | "ca" | "token", string>>;

const MOUNT = "/var/run/secrets/kubernetes.io/serviceaccount";

/**
 * Call it for every request, because the kubelet replaces the token and the CA while the pod runs.
 * The files are in memory. Asynchronous reads would take twelve turns of the event loop, which is busiest after a failover.
 */
export function readServiceAccount(
  settings: AccountSettings,
  env: Readonly<NodeJS.ProcessEnv>,
): ServiceAccount {
  return {
    server: settings.server?.replace(/\/$/, "") ?? inClusterServer(env),
    token: read(settings.tokenFile ?? `${MOUNT}/token`, "token_file"),
    ca: read(settings.caFile ?? `${MOUNT}/ca.crt`, "ca_file"),
    namespace: settings.namespace ?? read(`${MOUNT}/namespace`, "namespace"),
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

function read(path: string, key: string): string {
  const hint = `Set automountServiceAccountToken: true for the coordinators' pods, or correct coordinator.kubernetes.${key}`;
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (thrown) {
    throw new KubernetesError(`Cannot read ${path}: ${messageOf(thrown)}`, hint);
  }
  if (text.trim() === "") throw new KubernetesError(`${path} is empty`, hint);
  return text.trim();
}
