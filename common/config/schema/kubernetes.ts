import * as z from "zod";
import { name, path } from "./values.js";

/** Null connection settings come from the pod's service account. */
export type KubernetesConfig = {
  readonly namespace: string | null;
  readonly server: string | null;
  readonly caFile: string | null;
  readonly tokenFile: string | null;
  /** The coordinators' StatefulSet. */
  readonly statefulSet: string | null;
  readonly clusters: readonly {
    readonly cluster: string;
    readonly statefulSet: string;
    readonly primaryService: string | null;
    readonly replicaService: string | null;
  }[];
};

const objectName = z.string().regex(/^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/, {
  error:
    "is not a valid Kubernetes name: use up to 63 lower-case letters, digits and -, starting and ending with a letter or digit",
});

const server = z.string().refine((text) => /^https:\/\/[^\s?#@]+$/.test(text) && URL.canParse(text), {
  error: "expected an https URL without credentials or a query, such as https://kubernetes.default.svc",
});

const cluster = z.strictObject({
  stateful_set: objectName.describe("The StatefulSet whose pods are the cluster's nodes"),
  primary_service: objectName.optional().describe("The Service that routes to the primary. Default: none"),
  replica_service: objectName
    .optional()
    .describe("The Service that routes to the replicas that are in sync. Default: none"),
});

export const kubernetes = z
  .strictObject({
    stateful_set: objectName
      .optional()
      .describe("The coordinators' StatefulSet. Default: scaling down removes no coordinator"),
    clusters: z.record(name, cluster).prefault({}).describe("The Kubernetes objects of each Redis cluster"),
    namespace: objectName.optional().describe("Namespace of these objects. Default: the pod's namespace"),
    server: server.optional().describe("URL of the API server. Default: from the pod's environment"),
    ca_file: path.optional().describe("CA certificates of the API server. Default: the service account's"),
    token_file: path.optional().describe("File with the bearer token. Default: the service account's"),
  })
  .superRefine(({ clusters }, context) => {
    const uses = new Map<string, string>();
    for (const [clusterName, entry] of Object.entries(clusters)) {
      for (const key of ["primary_service", "replica_service"] as const) {
        const service = entry[key];
        if (service === undefined) continue;
        if (uses.has(service))
          context.addIssue({
            code: "custom",
            path: ["clusters", clusterName, key],
            message: `Service "${service}" is already the ${uses.get(service)}: use a separate Service`,
          });
        else uses.set(service, `${key} of cluster "${clusterName}"`);
      }
    }
  });

export type KubernetesEntry = z.infer<typeof kubernetes>;
