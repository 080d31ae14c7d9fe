import { useRef, useState } from "preact/hooks";

import { tell } from "../live/ask.js";
import type { Node } from "../live/model.js";
import { nodes, session } from "../live/store.js";
import { messageOf } from "../words/message.js";
import { Command } from "./command.js";
import { mayChange } from "./may-change.js";

/** What an operator can say of a node, in `duckctl`'s words. */
const ACTIONS = {
  drain: { word: "Drain", takesOut: true },
  maintenance: { word: "Maintenance", takesOut: true },
  disable: { word: "Disable", takesOut: true },
  spare: { word: "Spare", takesOut: true },
  enable: { word: "Enable", takesOut: false },
  remove: { word: "Remove", takesOut: true },
} as const;
type Action = keyof typeof ACTIONS;

const ENDS = [
  { word: "until enabled again", ms: 0 },
  { word: "for 30 minutes", ms: 1_800_000 },
  { word: "for 2 hours", ms: 7_200_000 },
  { word: "for 1 day", ms: 86_400_000 },
] as const;

/** Asks for a reason and an end; and for the cluster's name where over half of it would be out. */
export function NodeActions({ node, path }: { readonly node: Node; readonly path: string }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [action, setAction] = useState<Action>("drain");
  const [answer, setAnswer] = useState("");
  const { cluster, addr, overlay } = node;
  const offered = (Object.keys(ACTIONS) as Action[]).filter(
    (each) => (each === "enable") === (overlay !== "") || each === "remove",
  );
  if (!mayChange(session.value, cluster)) {
    return (
      <p class="tools">
        {offered.map((each) => (
          <Command key={each} text={`duckctl nodes ${each} ${cluster} ${addr}`} />
        ))}
      </p>
    );
  }
  const act = async (chosen: Action, form: HTMLFormElement | null): Promise<void> => {
    const said = form === null ? null : new FormData(form);
    // A node that is removed has no reason and no end.
    const words =
      chosen === "remove"
        ? {}
        : { reason: said?.get("reason") ?? "", durationMs: Number(said?.get("end") ?? 0) };
    try {
      await tell(`${path}/${chosen}`, words);
      setAnswer("");
    } catch (thrown) {
      setAnswer(messageOf(thrown));
    }
  };
  const check = async (): Promise<void> => {
    setAnswer("Checking …");
    try {
      const observations = await tell<readonly Observation[]>(`${path}/check`, {});
      setAnswer(observations.map(wordsOf).join("; "));
    } catch (thrown) {
      setAnswer(messageOf(thrown));
    }
  };
  const begin = (chosen: Action): void => {
    if (!ACTIONS[chosen].takesOut) return void act(chosen, null);
    setAction(chosen);
    dialog.current?.showModal();
  };
  return (
    <div class="tools">
      <button type="button" onClick={() => void check()}>
        Check now
      </button>
      {offered.map((each) => (
        <button key={each} type="button" onClick={() => begin(each)}>
          {ACTIONS[each].word}
        </button>
      ))}
      <output>{answer}</output>
      <dialog ref={dialog} aria-labelledby="action-title">
        <form method="dialog" onSubmit={({ currentTarget }) => void act(action, currentTarget)}>
          <h2 id="action-title">
            {ACTIONS[action].word} {addr}
          </h2>
          {action !== "remove" && (
            <>
              <label>
                Reason
                <input name="reason" maxLength={500} />
              </label>
              <label>
                Duration
                <select name="end">
                  {ENDS.map(({ word, ms }) => (
                    <option key={ms} value={ms}>
                      {word}
                    </option>
                  ))}
                </select>
              </label>
            </>
          )}
          {takesMost(node) && (
            <label>
              This leaves fewer than half of the nodes of {cluster} in rotation. Type the cluster name to
              confirm
              <input
                name="confirm"
                required
                pattern={cluster.replaceAll(/[^\w-]/g, "\\$&")}
                autocomplete="off"
              />
            </label>
          )}
          <p class="tools">
            <button type="submit">{ACTIONS[action].word}</button>
            <button type="button" onClick={() => dialog.current?.close()}>
              Cancel
            </button>
          </p>
        </form>
      </dialog>
    </div>
  );
}

type Observation = {
  readonly check: string;
  readonly outcome: string;
  readonly reason: string;
  readonly latencyMs: number;
};

function wordsOf({ check, outcome, reason, latencyMs }: Observation): string {
  return `${check}: ${outcome}${reason === "" ? ` in ${latencyMs.toFixed(1)} ms` : ` (${reason})`}`;
}

function takesMost({ cluster, active }: Node): boolean {
  const members = [...nodes.value.values()].filter(({ value }) => value.cluster === cluster);
  const left = members.filter(({ value }) => value.active).length - (active ? 1 : 0);
  return active && left * 2 < members.length;
}
