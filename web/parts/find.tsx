import { signal, useSignal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";

import { keyOf } from "../live/model.js";
import { nodes, status } from "../live/store.js";
import { go, pathTo } from "../route.js";

const isOpen = signal(false);
const SHOWN = 12;

export function openFind(): void {
  isOpen.value = true;
}

/** Any cluster or node by a part of its name. */
export function Find() {
  const dialog = useRef<HTMLDialogElement>(null);
  const wanted = useSignal("");
  useEffect(() => {
    if (isOpen.value) dialog.current?.showModal();
  }, [isOpen.value]);
  const close = (): void => {
    isOpen.value = false;
    wanted.value = "";
    dialog.current?.close();
  };
  const places = isOpen.value ? placesLike(wanted.value) : [];
  return (
    <dialog ref={dialog} class="find" aria-label="Search" onClose={close}>
      <form
        method="dialog"
        onSubmit={() => {
          const [first] = places;
          close();
          if (first !== undefined) go(first.path);
        }}
      >
        <input
          type="search"
          aria-label="Cluster or node"
          placeholder="cluster or node"
          value={wanted.value}
          onInput={({ currentTarget }) => (wanted.value = currentTarget.value)}
        />
        <ul class="plain">
          {places.map(({ path, name }) => (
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

function placesLike(text: string): readonly { readonly path: string; readonly name: string }[] {
  const wanted = text.trim().toLowerCase();
  const clusters = (status.value?.clusters ?? []).map(({ name }) => ({
    name,
    path: pathTo({ cluster: name }),
  }));
  const members = [...nodes.value.values()].map(({ value }) => ({ name: keyOf(value), path: pathTo(value) }));
  return [...clusters, ...members].filter(({ name }) => name.toLowerCase().includes(wanted)).slice(0, SHOWN);
}
