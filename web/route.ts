import { signal } from "@preact/signals";

/** The current page. Every view has its own URL, so that it can be shared. `cut` is a decision's log index. */
export type PageRoute =
  | { readonly page: "overview" | "proxies" | "coordinators" }
  | { readonly page: "cluster"; readonly cluster: string }
  | { readonly page: "node"; readonly cluster: string; readonly addr: string; readonly cut: number | null };

/** Reserved first path segments. A cluster with one of these names is found under `/clusters/`. */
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

export const route = signal<PageRoute>({ page: "overview" });

export function readRoute({ pathname, search }: Pick<URL, "pathname" | "search">): PageRoute {
  const segments = pathname
    .split("/")
    .filter((segment) => segment !== "")
    .map(decodeURIComponent);
  const [first, ...rest] = segments[0] === "clusters" ? segments.slice(1) : segments;
  if (first === undefined) return { page: "overview" };
  if (segments[0] === first && (first === "proxies" || first === "coordinators")) return { page: first };
  if (rest.length === 0) return { page: "cluster", cluster: first };
  const cut = Number(new URLSearchParams(search).get("cut"));
  return { page: "node", cluster: first, addr: rest.join("/"), cut: cut > 0 ? cut : null };
}

export function pathTo({ cluster, addr }: { readonly cluster: string; readonly addr?: string }): string {
  const first = encodeURIComponent(cluster);
  const base = RESERVED.has(cluster) ? `/clusters/${first}` : `/${first}`;
  return addr === undefined ? base : `${base}/${addr.split("/").map(encodeURIComponent).join("/")}`;
}

export function navigate(path: string): void {
  history.pushState(null, "", path);
  syncRoute();
}

function syncRoute(): void {
  route.value = readRoute(location);
  scrollTo(0, 0);
}

/** Handles clicks on internal links and the back button without reloading the page. */
export function startRouter(): void {
  syncRoute();
  addEventListener("popstate", syncRoute);
  document.addEventListener("click", (event) => {
    const link = event.target instanceof Element ? event.target.closest("a") : null;
    const isPlain = event.button === 0 && !(event.metaKey || event.ctrlKey || event.shiftKey || event.altKey);
    if (link === null || !isPlain || link.target !== "" || link.origin !== location.origin) return;
    if (link.pathname.startsWith("/api/")) return;
    event.preventDefault();
    navigate(link.pathname + link.search);
  });
}
