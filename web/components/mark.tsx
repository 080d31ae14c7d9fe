import type { DisplayState } from "../timeline/lane.js";

/** An icon with one shape per state, for users who cannot tell the colours apart. */
export function Mark({ kind }: { readonly kind: DisplayState }) {
  return <i class={`mark ${kind}`} aria-hidden="true" />;
}
