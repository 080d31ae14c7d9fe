import type { ComponentChildren } from "preact";

/** The colours of the web UI's states. Also CSS class names. */
export type Tone = "healthy" | "degraded" | "down" | "maintenance" | "unknown";

/** A state as a coloured label. The text carries the meaning, so colour is never the only signal. */
export function Badge({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}
