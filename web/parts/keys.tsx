import { signal } from "@preact/signals";

import { go, route } from "../route.js";
import { pathTo } from "../route.js";
import { openFind } from "./find.js";

const KEYS = [
  ["/", "search"],
  ["j k", "next or previous item"],
  ["Enter", "open"],
  ["u", "go up one level"],
  ["c", "copy the command"],
  ["?", "show or hide this list"],
] as const;

const STORED = "clusterduck-keys";
const areOn = signal(localStorage.getItem(STORED) !== "off");
const isListOpen = signal(false);

/** Letters as keys, for those who want them. Tab reaches everything without. */
export function Keys() {
  if (!isListOpen.value) return null;
  return (
    <aside class="panel keys" aria-label="Keyboard shortcuts">
      <dl>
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
          checked={areOn.value}
          onChange={({ currentTarget: { checked } }) => {
            areOn.value = checked;
            localStorage.setItem(STORED, checked ? "on" : "off");
          }}
        />{" "}
        Enable keyboard shortcuts
      </label>
    </aside>
  );
}

export function listenToKeys(): void {
  addEventListener("keydown", (event) => {
    const isTyping =
      event.target instanceof HTMLElement && event.target.matches("input, select, textarea, dialog *");
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === "?") isListOpen.value = !isListOpen.value;
    else if (!areOn.value || !act(event.key)) return;
    event.preventDefault();
  });
}

function act(key: string): boolean {
  switch (key) {
    case "/":
      (document.querySelector<HTMLInputElement>("[data-find]") ?? { focus: openFind }).focus();
      return true;
    case "j":
    case "k":
      step(key === "j" ? 1 : -1);
      return true;
    case "u":
      go(route.value.page === "node" ? pathTo({ cluster: route.value.cluster }) : "/");
      return true;
    case "c":
      (document.activeElement?.closest("li") ?? document)
        .querySelector<HTMLElement>("button.command")
        ?.click();
      return true;
    default:
      return false;
  }
}

/** From one line's link to the next one's. */
function step(by: number): void {
  const links = [...document.querySelectorAll<HTMLElement>("main li a")];
  const at = links.indexOf(document.activeElement as HTMLElement);
  links[Math.min(links.length - 1, Math.max(0, at + by))]?.focus();
}
