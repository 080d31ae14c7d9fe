/** The Kubernetes resources that the leader uses, with only the fields that it reads. */
import * as z from "zod";

export type ApiResource<Value> = {
  readonly path: (namespace: string, name: string) => string;
  readonly schema: z.ZodType<Value>;
};

export const ANNOTATIONS = {
  /** The StatefulSet whose pods the object routes to. */
  owner: "clusterduck/stateful-set",
  /** Each leader writes its term once. That changes `resourceVersion`, so delayed writes of former leaders fail. */
  term: "clusterduck/term",
  /** The pod that the primary Service selected before, or `*` if it may have been any, and when that changed. */
  movedFrom: "clusterduck/moved-from",
  movedAt: "clusterduck/moved-at",
  /** The Redis processes behind the endpoints, for the next leader. */
  replicas: "clusterduck/replicas",
} as const;

export const POD_NAME_LABEL = "statefulset.kubernetes.io/pod-name";

const strings = z.record(z.string(), z.string()).default({});
const metadata = z.object({
  name: z.string(),
  namespace: z.string(),
  uid: z.string(),
  resourceVersion: z.string(),
  labels: strings,
  annotations: strings,
  ownerReferences: z.unknown().optional(),
});

const service = z.object({
  metadata,
  spec: z.object({
    selector: strings,
    ipFamilies: z.array(z.string()).default([]),
    ports: z
      .array(
        z.object({
          name: z.string().default(""),
          protocol: z.string(),
          targetPort: z.union([z.int(), z.string()]),
        }),
      )
      .default([]),
  }),
});
export type ServiceObject = z.infer<typeof service>;

export const SERVICE_RESOURCE = {
  path: (namespace: string, name: string) => `/api/v1/namespaces/${namespace}/services/${name}`,
  schema: service,
};

const list = z
  .array(z.unknown())
  .nullish()
  .transform((items) => items ?? []);

export const SLICE_RESOURCE = {
  path: (namespace: string, name: string) =>
    `/apis/discovery.k8s.io/v1/namespaces/${namespace}/endpointslices/${name}`,
  schema: z.object({ metadata, addressType: z.string(), endpoints: list, ports: list }),
};
export type SliceObject = z.infer<typeof SLICE_RESOURCE.schema>;

export const SCALE_RESOURCE = {
  path: (namespace: string, name: string) =>
    `/apis/apps/v1/namespaces/${namespace}/statefulsets/${name}/scale`,
  schema: z.object({
    metadata,
    spec: z.object({ replicas: z.int().min(0).default(0) }),
    status: z.object({ selector: z.string().default("") }),
  }),
};
