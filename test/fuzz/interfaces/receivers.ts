/** Makes the coordinators send webhooks and mail to receivers whose responses are corrupted (../services.ts). */
import assert from "node:assert/strict";
import type { OpenInterface } from "../fuzz-interface.js";

/** The limit on duckctl's output about the three responses, each of which may be megabytes long. */
const OUTPUT_CHARS_MAX = 256 * 1024;

export const openReceivers: OpenInterface = async ({ tier, members }) => {
  const runTrigger = (id: string) => tier.ask(id, "triggers", "test", "all");
  assert.match((await runTrigger((await tier.leader()).id)).out, /http:.*https:.*mail/s);
  return {
    name: "receivers",
    converse: async (chance) => {
      const { out, err } = await runTrigger(chance.pick(members).id);
      assert.ok(out.length + err.length < OUTPUT_CHARS_MAX, `${out.length + err.length} characters are told`);
      assert.doesNotMatch(`${out}${err}`.replaceAll(/[\n\t]/g, ""), /\p{Cc}/u);
    },
    close: () => undefined,
  };
};
