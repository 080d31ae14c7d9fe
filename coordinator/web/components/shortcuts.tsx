import { signal } from "@preact/signals";

import { Checkbox } from "../actions/confirm.js";
import { pathTo } from "../route.js";
import { navigate, route } from "../router.js";
import { FactList } from "./facts.js";
import { openSearch } from "./search.js";

const KEYS = [
  ["/", "search"],
  ["j k", "next or previous item"],
  ["Enter", "open"],
  ["u", "go up one level"],
  ["c", "copy the command"],
  ["?", "show or hide this list"],
] as const;

const STORAGE_KEY = "clusterduck-keys";
const areEnabled = signal(localStorage.getItem(STORAGE_KEY) !== "off");
const isListOpen = signal(false);

/** The list of single-key shortcuts. They can be turned off; Tab reaches everything without them. */
export function ShortcutHelp() {
  if (!isListOpen.value) return null;
  return (
    <aside class="card keys" aria-label="Keyboard shortcuts">
      <FactList facts={KEYS.map(([key, meaning]) => [<kbd key={key}>{key}</kbd>, meaning])} />
      <Checkbox
        label="Enable keyboard shortcuts"
        checked={areEnabled.value}
        onChange={(isOn) => {
          areEnabled.value = isOn;
          localStorage.setItem(STORAGE_KEY, isOn ? "on" : "off");
        }}
      />
    </aside>
  );
}

export function bindShortcuts(): void {
  addEventListener("keydown", (event) => {
    const isTyping =
      event.target instanceof HTMLElement && event.target.matches("input, select, textarea, dialog *");
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === "?") isListOpen.value = !isListOpen.value;
    else if (areEnabled.value && event.key in SHORTCUTS) SHORTCUTS[event.key]?.();
    else return;
    event.preventDefault();
  });
}

const SHORTCUTS: Readonly<Record<string, () => void>> = {
  "/": openSearch,
  j: () => moveFocus(1),
  k: () => moveFocus(-1),
  u: () => navigate(route.value.page === "node" ? pathTo({ cluster: route.value.cluster }) : "/"),
  c: () =>
    (document.activeElement?.closest("li, tr") ?? document)
      .querySelector<HTMLElement>("button.command")
      ?.click(),
};

/** Moves the focus to the next or previous link in a list or table. */
function moveFocus(by: number): void {
  const links = [...document.querySelectorAll<HTMLElement>("main li a, main td:first-child a")];
  const at = links.indexOf(document.activeElement as HTMLElement);
  links[Math.min(links.length - 1, Math.max(0, at + by))]?.focus();
}
