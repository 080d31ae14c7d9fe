import * as z from "zod";
import { byName, resolvedPath } from "../codec.js";
import type { ModelOf } from "../codec.js";
import { defaulted, key, nullable, section } from "../keys.js";

const objectName = z.string().regex(/^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/, {
  error:
    "is not a valid Kubernetes name: use up to 63 lower-case letters, digits and -, starting and ending with a letter or digit",
});

const server = z.string().refine((text) => /^https:\/\/[^\s?#@]+$/.test(text) && URL.canParse(text), {
  error: "expected an https URL without credentials or a query, such as https://kubernetes.default.svc",
});

const cluster = section({
  statefulSet: key("stateful_set", objectName).describe("The StatefulSet whose pods are the cluster's nodes"),
  primaryService: nullable("primary_service", objectName).describe("The Service that routes to the primary"),
  replicaService: nullable("replica_service", objectName).describe(
    "The Service that routes to the replicas that are in sync",
  ),
});
const clusters = byName(cluster).map((entries) =>
  Object.entries(entries).map(([cluster, objects]) => ({ cluster, ...objects })),
);

export const kubernetes = section({
  statefulSet: nullable("stateful_set", objectName).describe(
    "The coordinators' StatefulSet. Without it, scaling down removes no coordinator",
  ),
  clusters: defaulted("clusters", clusters, {}).describe("The objects of each Redis cluster, by its name"),
  namespace: nullable("namespace", objectName).describe("Namespace of these objects. Default: the pod's"),
  server: nullable("server", server).describe("URL of the API server. Default: from the pod's environment"),
  caFile: nullable("ca_file", resolvedPath).describe(
    "CA certificates of the API server. Default: the service account's",
  ),
  tokenFile: nullable("token_file", resolvedPath).describe(
    "File with the bearer token. Default: the service account's",
  ),
}).check(({ clusters }, report) => {
  const uses = new Map<string, string>();
  for (const [clusterName, entry] of Object.entries(clusters)) {
    for (const key of ["primary_service", "replica_service"] as const) {
      const service = entry[key];
      if (service === undefined) continue;
      if (uses.has(service))
        report(
          ["clusters", clusterName, key],
          `Service "${service}" is already the ${uses.get(service)}: use a separate Service`,
        );
      else uses.set(service, `${key} of cluster "${clusterName}"`);
    }
  }
});
export type KubernetesConfig = ModelOf<typeof kubernetes>;
