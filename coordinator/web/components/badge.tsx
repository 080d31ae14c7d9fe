import type { ComponentChildren } from "preact";

/** The colours of the web UI's states. Also CSS class names. */
export type Tone = "healthy" | "degraded" | "down" | "maintenance" | "unknown";

/** A state as a coloured label. The text carries the meaning, so colour is never the only signal. */
export function Badge({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Warnings({ warnings }: { readonly warnings: readonly string[] }) {
  return warnings.map((warning) => (
    <p key={warning}>
      <Badge tone="degraded">Warning</Badge> {warning}
    </p>
  ));
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
