import type { ConsulInstance, EntryForm } from "./instance.js";
import type { ConsulServices } from "./consul-services.js";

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

/** Converting this many nodes for the first time takes a few milliseconds. */
const INSTANCES_PER_PART = 25;

/**
 * Yields the response body in parts, some of them empty, so that the caller can pause between them. Equal data gives
 * equal bytes, because clients compare bodies to detect changes.
 * @param track Receives what moves the index in Consul although the body omits it. Spring, for example, takes the index
 * of `catalog/services` as the sign that instances have changed.
 */
export function* renderQuery(
  query: CatalogQuery,
  catalog: ConsulServices,
  track: (text: string) => void,
): Generator<string> {
  const { form } = query;
  let part = form === "services" ? "{" : "[";
  let separator = "";
  const append = (json: string): void => {
    part += separator + json;
    separator = ",";
  };
  let visited = 0;
  for (const [name, instances] of catalog.select(query.service)) {
    const tags = new Set<string>();
    // Without a filter, a cluster that has no nodes is a service too.
    let isListed = query.meta.length === 0;
    for (const instance of instances) {
      if (++visited % INSTANCES_PER_PART === 0) {
        yield part;
        part = "";
      }
      if (!matches(instance, query)) continue;
      isListed = true;
      if (form === "services") track(instance.registration);
      if (form === "catalogEntry") track(instance.status);
      if (form === "services") for (const tag of instance.tags) tags.add(tag);
      else append(instance.json(form));
    }
    if (form === "services" && isListed)
      append(`${JSON.stringify(name)}:${JSON.stringify([...tags].sort())}`);
  }
  yield part + (form === "services" ? "}" : "]");
}

function matches(instance: ConsulInstance, { status, tags, meta }: CatalogQuery): boolean {
  return (
    (status === null || instance.status === status) &&
    tags.every((wanted) => instance.tags.some((tag) => tag.toLowerCase() === wanted)) &&
    meta.every(([key, value]) => instance.meta.get(key) === value)
  );
}
