import type { ConsulInstance, EntryForm } from "./instance.js";
import type { ServiceCatalog } from "./service-catalog.js";

/** What a request selects from the catalog. Equal queries have equal JSON, and share one response. */
export type CatalogQuery = {
  /** `services` is the map from service names to tags. The others are lists. */
  readonly form: EntryForm | "services";
  /** Null for all services. */
  readonly service: string | null;
  /** Null for any status. */
  readonly status: string | null;
  /** In lower case. An instance must have all of them. */
  readonly tags: readonly string[];
  readonly meta: readonly (readonly [key: string, value: string])[];
};

/** The response body. Equal data gives equal bytes, because clients compare bodies to detect changes. */
export function renderQuery(query: CatalogQuery, catalog: ServiceCatalog): string {
  const { form } = query;
  const select = (service: string | null): readonly ConsulInstance[] =>
    catalog.instancesOf(service).filter((instance) => matches(instance, query));
  if (form !== "services") {
    const entries = select(query.service).map((instance) => instance.json(form));
    return `[${entries.join(",")}]`;
  }
  const services = catalog.names.flatMap((name) => {
    const instances = select(name);
    if (instances.length === 0 && query.meta.length > 0) return [];
    return [[name, [...new Set(instances.flatMap(({ tags }) => tags))].sort()] as const];
  });
  return JSON.stringify(Object.fromEntries(services));
}

function matches(instance: ConsulInstance, { status, tags, meta }: CatalogQuery): boolean {
  return (
    (status === null || instance.status === status) &&
    tags.every((wanted) => instance.tags.some((tag) => tag.toLowerCase() === wanted)) &&
    meta.every(([key, value]) => instance.meta.get(key) === value)
  );
}
