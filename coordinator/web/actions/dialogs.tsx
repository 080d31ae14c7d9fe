/** The open dialog and the latest notice. They live outside the pages, so that live updates cannot close them. */
import { signal } from "@preact/signals";
import type { ComponentChildren, ComponentProps } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";

const NOTICE_MS = 6_000;

const content = signal<ComponentChildren>(null);
const notice = signal("");
let noticeTimer: ReturnType<typeof setTimeout> | undefined;

/** Shows a modal dialog. Its content needs a heading with the ID `dialog-title`. */
export function openDialog(children: ComponentChildren): void {
  content.value = children;
}

type ButtonProps = ComponentProps<"button"> & { readonly label: string; readonly dialog: ComponentChildren };

/** A button that opens a dialog. */
export function DialogButton({ label, dialog, ...attributes }: ButtonProps) {
  return (
    <button {...attributes} type="button" onClick={() => openDialog(dialog)}>
      {label}
    </button>
  );
}

export function closeDialog(): void {
  content.value = null;
}

/** Reports the result of an action for a few seconds. */
export function showNotice(text: string): void {
  notice.value = text;
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => (notice.value = ""), NOTICE_MS);
}

export function DialogHost() {
  const dialog = useRef<HTMLDialogElement>(null);
  const isOpen = content.value !== null;
  useLayoutEffect(() => (isOpen ? dialog.current?.showModal() : dialog.current?.close()), [isOpen]);
  return (
    <>
      {/* The close event is asynchronous, so the next dialog may be open by then. */}
      <dialog
        ref={dialog}
        aria-labelledby="dialog-title"
        onClose={({ currentTarget }) => !currentTarget.open && closeDialog()}
      >
        {content.value}
      </dialog>
      <p role="status" class="notice">
        {notice.value}
      </p>
    </>
  );
}
