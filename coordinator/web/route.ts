/** Maps URLs to pages and back. Every view has its own URL, so that it can be shared. */
import { tryOr } from "../../common/errors.js";

/** The pages with a fixed path, `/NAME`. */
const FIXED_PAGES = [
  "clusters",
  "incidents",
  "events",
  "balancers",
  "triggers",
  "agents",
  "coordinators",
  "configuration",
] as const;
export type FixedPage = (typeof FIXED_PAGES)[number];

/** `cut` is a decision's log index. */
export type PageRoute =
  | { readonly page: "overview" | "notFound" | FixedPage }
  | { readonly page: "cluster"; readonly cluster: string }
  | { readonly page: "node"; readonly cluster: string; readonly addr: string; readonly cut: number | null };

/** `/NAME` never shows a cluster with one of these names. It is found under `/clusters/NAME`. */
const RESERVED = new Set([
  "proxies",
  "coordinators",
  "clusters",
  "api",
  "assets",
  "livez",
  "readyz",
  "metrics",
]);
/** Selects the fixed page if a cluster has the same name. */
const PAGE_PARAMETER = "page";

type IsCluster = (name: string) => boolean;

/** A cluster named like a page, such as `events`, owns `/events`. That page is then at `/events?page`. */
export function readRoute(
  { pathname, search }: Pick<URL, "pathname" | "search">,
  isCluster: IsCluster,
): PageRoute {
  const segments = tryOr(() => pathname.split("/").filter(Boolean).map(decodeURIComponent), null);
  if (segments === null) return { page: "notFound" };
  const query = new URLSearchParams(search);
  const [first, ...rest] = segments;
  if (first === undefined) return { page: "overview" };
  if (rest.length === 0 && (query.has(PAGE_PARAMETER) || !ownsShortPath(first, isCluster))) {
    const page = first === "proxies" ? "balancers" : FIXED_PAGES.find((name) => name === first);
    if (page !== undefined) return { page };
  }
  const [cluster = "", ...addr] = first === "clusters" ? rest : segments;
  if (!isCluster(cluster)) return { page: "notFound" };
  if (addr.length === 0) return { page: "cluster", cluster };
  const cut = Number(query.get("cut"));
  return { page: "node", cluster, addr: addr.join("/"), cut: cut > 0 ? cut : null };
}

function ownsShortPath(name: string, isCluster: IsCluster): boolean {
  return !RESERVED.has(name) && isCluster(name);
}

/** The path of a cluster's page, or of a node's. */
export function pathTo({ cluster, addr }: { readonly cluster: string; readonly addr?: string }): string {
  const first = encodeURIComponent(cluster);
  const base = RESERVED.has(cluster) ? `/clusters/${first}` : `/${first}`;
  return addr === undefined ? base : `${base}/${addr.split("/").map(encodeURIComponent).join("/")}`;
}

export function fixedPagePath(
  page: FixedPage,
  parameters: Readonly<Record<string, string>>,
  isCluster: IsCluster,
): string {
  const query = [
    ownsShortPath(page, isCluster) ? PAGE_PARAMETER : "",
    new URLSearchParams(parameters).toString(),
  ]
    .filter((part) => part !== "")
    .join("&");
  return query === "" ? `/${page}` : `/${page}?${query}`;
}
