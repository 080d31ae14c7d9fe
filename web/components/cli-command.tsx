import { useState } from "preact/hooks";

/** Shows the equivalent duckctl command. A click copies it. */
export function CliCommand({ text }: { readonly text: string }) {
  const [isCopied, setCopied] = useState(false);
  const copy = async (): Promise<void> => {
    await navigator.clipboard.writeText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 1_500);
  };
  return (
    <button type="button" class="command" title="Copy" onClick={() => void copy()}>
      {isCopied ? "copied" : text}
    </button>
  );
}
