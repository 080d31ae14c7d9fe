import { signal, useSignal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";

import { keyOf } from "../live/model.js";
import { nodes, status } from "../live/store.js";
import { navigate, pathTo } from "../route.js";

const isOpen = signal(false);
const RESULTS_MAX = 12;

export function openSearch(): void {
  isOpen.value = true;
}

/** A dialog that finds clusters and nodes by substring. */
export function SearchDialog() {
  const dialog = useRef<HTMLDialogElement>(null);
  const query = useSignal("");
  useEffect(() => {
    if (isOpen.value) dialog.current?.showModal();
  }, [isOpen.value]);
  const close = (): void => {
    isOpen.value = false;
    query.value = "";
    dialog.current?.close();
  };
  const results = isOpen.value ? search(query.value) : [];
  return (
    <dialog ref={dialog} class="find" aria-label="Search" onClose={close}>
      <form
        method="dialog"
        onSubmit={() => {
          const [first] = results;
          close();
          if (first !== undefined) navigate(first.path);
        }}
      >
        <input
          type="search"
          aria-label="Cluster or node"
          placeholder="cluster or node"
          value={query.value}
          onInput={({ currentTarget }) => (query.value = currentTarget.value)}
        />
        <ul class="plain">
          {results.map(({ path, name }) => (
            <li key={path}>
              <a href={path} onClick={close}>
                <code>{name}</code>
              </a>
            </li>
          ))}
        </ul>
      </form>
    </dialog>
  );
}

function search(text: string): readonly { readonly path: string; readonly name: string }[] {
  const query = text.trim().toLowerCase();
  const clusters = (status.value?.clusters ?? []).map(({ name }) => ({
    name,
    path: pathTo({ cluster: name }),
  }));
  const members = [...nodes.value.values()].map(({ value }) => ({ name: keyOf(value), path: pathTo(value) }));
  return [...clusters, ...members]
    .filter(({ name }) => name.toLowerCase().includes(query))
    .slice(0, RESULTS_MAX);
}
