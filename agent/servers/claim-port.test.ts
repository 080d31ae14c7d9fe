import assert from "node:assert/strict";
import { createServer } from "node:net";
import { once } from "node:events";
import { test } from "node:test";
import { atEnd, temporaryFolder } from "../../test/support/at-end.js";
import { freePorts } from "../../test/support/free-port.js";
import { claimPort } from "./claim-port.js";
import { ServerNotes } from "./server-notes.js";

test("a port that is claimed or in use is never claimed again", async (t) => {
  const notes = new ServerNotes(await temporaryFolder(t));
  notes.makeFolder();
  const [port = 0] = await freePorts(1);

  const { claim } = await claimPort(notes, { first: port, last: port });
  await assert.rejects(claimPort(notes, { first: port, last: port }), /All ports from \d+ to \d+ are in use/);
  claim.remove();
  const other = createServer().listen(port, "127.0.0.1");
  atEnd(t, () => other.close());
  await once(other, "listening");
  await assert.rejects(claimPort(notes, { first: port, last: port }), /All ports from \d+ to \d+ are in use/);
});
