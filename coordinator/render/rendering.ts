import type { RenderedFile } from "../../agent/appliers/applier.js";

/** The configuration of one load balancer. The same state gives the same bytes on every coordinator. */
export type Rendering =
  | {
      readonly kind: "rendered";
      readonly balancer: string;
      /** Content hash of the files. */
      readonly generation: string;
      readonly files: readonly RenderedFile[];
      /** `cluster/addr` of every node that gets new traffic. Losing one makes a delivery urgent. */
      readonly routable: ReadonlySet<string>;
      /** The addresses in rotation that this type of proxy cannot use. `warnings` has the reasons. */
      readonly omitted?: readonly string[];
      /** Those of `warnings` that name a property which a template reads, but nodes or clusters lack. */
      readonly unknownProperties?: readonly string[];
      /** What was omitted, and why. */
      readonly warnings: readonly string[];
    }
  /** Rendering failed, so the proxies keep their configuration. */
  | { readonly kind: "refused"; readonly balancer: string; readonly problems: readonly string[] };

export type Rendered = Extract<Rendering, { kind: "rendered" }>;

export const DO_NOT_EDIT = "# Edits are overwritten: change clusterduck's configuration instead.";

/** One cluster's servers for `mode: marker`. */
export function markerBlock(cluster: string, servers: readonly string[]): string {
  return [`#<servers ${cluster}>`, ...servers, "#</servers>", ""].join("\n");
}
