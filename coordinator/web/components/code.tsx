/** Views of a text file and of a diff. Both show a part of a long text at a time. */
import { useMemo, useState } from "preact/hooks";

import type { DiffLine } from "../text/diff-lines.js";
import { copyText } from "./cli-command.js";
import { Pager } from "./table.js";

const PAGE_LINES = 1_000;

/** A text with line numbers. `label` names it for screen readers. */
export function NumberedText({ label, text }: { readonly label: string; readonly text: string }) {
  const rows = useMemo(
    () =>
      text
        .replace(/\n$/, "")
        .split("\n")
        .map((line, index) => ({ kind: "same", numbers: [index + 1], text: line }) as const),
    [text],
  );
  return <Lines label={label} lines={rows} hasSigns={false} />;
}

export function Diff({ label, lines }: { readonly label: string; readonly lines: readonly DiffLine[] }) {
  return <Lines label={label} lines={lines} hasSigns />;
}

export function CopyButton({ text }: { readonly text: string }) {
  return (
    <button type="button" onClick={() => void copyText(text, "Text")}>
      Copy
    </button>
  );
}

const SIGNS = { added: "+", removed: "-", same: " ", heading: " " } as const;

type LinesProps = { readonly label: string; readonly lines: readonly DiffLine[]; readonly hasSigns: boolean };

function Lines({ label, lines, hasSigns }: LinesProps) {
  const [wantedFirst, setFirst] = useState(0);
  const first = wantedFirst < lines.length ? wantedFirst : 0;
  // Line numbers are drawn by CSS, so that they are not part of selected text.
  const rows = useMemo(
    () =>
      lines.slice(first, first + PAGE_LINES).map(({ kind, numbers, text }, index) => (
        <div key={index} class={kind}>
          {numbers.map((number, column) => (
            <span key={column} data-number={number ?? ""} />
          ))}
          {hasSigns && <b>{SIGNS[kind]}</b>}
          <code>{text}</code>
        </div>
      )),
    [lines, first, hasSigns],
  );
  return (
    <>
      <div key={first} class="code" role="group" aria-label={label} tabIndex={0}>
        {rows}
      </div>
      {lines.length > PAGE_LINES && (
        <Pager view={{ first, pageSize: PAGE_LINES, total: lines.length, setFirst }} />
      )}
    </>
  );
}
