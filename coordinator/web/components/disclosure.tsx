import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

type DisclosureProps = { readonly summary: ComponentChildren; readonly children: ComponentChildren };

/** A summary that expands on demand. The children are rendered only while it is expanded. */
export function Disclosure({ summary, children }: DisclosureProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="disclosure" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>{summary}</summary>
      {isOpen && children}
    </details>
  );
}
