import { signal } from "@preact/signals";

import { pathTo } from "../route.js";
import { navigate, route } from "../router.js";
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
      <dl class="facts">
        {KEYS.map(([key, meaning]) => (
          <>
            <dt>
              <kbd>{key}</kbd>
            </dt>
            <dd>{meaning}</dd>
          </>
        ))}
      </dl>
      <label>
        <input
          type="checkbox"
          checked={areEnabled.value}
          onChange={({ currentTarget: { checked } }) => {
            areEnabled.value = checked;
            localStorage.setItem(STORAGE_KEY, checked ? "on" : "off");
          }}
        />{" "}
        Enable keyboard shortcuts
      </label>
    </aside>
  );
}

export function bindShortcuts(): void {
  addEventListener("keydown", (event) => {
    const isTyping =
      event.target instanceof HTMLElement && event.target.matches("input, select, textarea, dialog *");
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === "?") isListOpen.value = !isListOpen.value;
    else if (!areEnabled.value || !runShortcut(event.key)) return;
    event.preventDefault();
  });
}

function runShortcut(key: string): boolean {
  switch (key) {
    case "/":
      openSearch();
      return true;
    case "j":
    case "k":
      moveFocus(key === "j" ? 1 : -1);
      return true;
    case "u":
      navigate(route.value.page === "node" ? pathTo({ cluster: route.value.cluster }) : "/");
      return true;
    case "c":
      (document.activeElement?.closest("li, tr") ?? document)
        .querySelector<HTMLElement>("button.command")
        ?.click();
      return true;
    default:
      return false;
  }
}

/** Moves the focus to the next or previous link in a list or table. */
function moveFocus(by: number): void {
  const links = [...document.querySelectorAll<HTMLElement>("main li a, main td:first-child a")];
  const at = links.indexOf(document.activeElement as HTMLElement);
  links[Math.min(links.length - 1, Math.max(0, at + by))]?.focus();
}
