import assert from "node:assert/strict";
import { test } from "node:test";

import { stalePages } from "./pages.js";

test("the generated parts of the reference match the code", () => {
  const paths = stalePages(new URL("../../docs/reference/", import.meta.url)).map(({ path }) => path);

  assert.deepEqual(paths, [], `Run "npm run reference" to update ${paths.join(", ")}`);
});
