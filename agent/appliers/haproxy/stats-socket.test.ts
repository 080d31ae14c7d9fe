import assert from "node:assert/strict";
import { test } from "node:test";

import { generationOf } from "../../../common/model/generation.js";
import { withoutStatsSocket, withStatsSocket } from "./stats-socket.js";

const WHOLE = ["global", "  setenv CD_GEN 0123", "", "defaults", "  mode http", ""].join("\n");

test("the stats socket is added to a main file that has none, without changing the generation", () => {
  const text = withStatsSocket(WHOLE, "/run/ha proxy.sock");

  assert.match(
    text,
    /^global\n {2}setenv CD_GEN 0123\n {2}stats socket \/run\/ha\\ proxy\.sock mode 600 level admin expose-fd listeners #/,
  );
  assert.equal(withoutStatsSocket(text), WHOLE);
  assert.equal(generationOf(withoutStatsSocket(text)), generationOf(WHOLE));
});

test("a file that has a stats socket, an include file, and a host without a socket stay as they are", () => {
  const declared = WHOLE.replace("\n\n", "\n  stats socket /run/other.sock\n\n");
  const include = ["global", "  setenv CD_GEN 0123", "", "backend web", ""].join("\n");

  assert.equal(withStatsSocket(declared, "/run/a.sock"), declared);
  assert.equal(withStatsSocket(include, "/run/a.sock"), include);
  assert.equal(withStatsSocket(WHOLE, null), WHOLE);
});
