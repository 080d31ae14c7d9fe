/** What receivers of webhooks and mails answer (../services.ts): the coordinators are asked to write to them. */
import assert from "node:assert/strict";
import type { OpenInterface } from "../entrance.js";

/** Of all that is told of three answers, which may have had megabytes. Characters. */
const TOLD_MAX = 256 * 1024;

export const openReceivers: OpenInterface = async ({ tier, members }) => {
  const write = (id: string) => tier.ask(id, "triggers", "test", "all");
  assert.match((await write((await tier.leader()).id)).out, /http:.*https:.*mail/s);
  return {
    name: "receivers",
    talk: async (chance) => {
      const { out, err } = await write(chance.pick(members).id);
      assert.ok(out.length + err.length < TOLD_MAX, `${out.length + err.length} characters are told`);
      assert.doesNotMatch(`${out}${err}`.replaceAll(/[\n\t]/g, ""), /\p{Cc}/u);
    },
    close: () => undefined,
  };
};
