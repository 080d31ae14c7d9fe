import assert from "node:assert/strict";
import { test } from "node:test";

import { isLocalHost, readLocalHosts } from "./local-hosts.js";

test("readLocalHosts() returns the previous result when the system call fails", () => {
  const before = readLocalHosts();

  const during = readLocalHosts(() => {
    throw new Error("EMFILE: too many open files");
  });

  assert.deepEqual(during, before);
});

test("isLocalHost() recognizes loopback, Unix sockets and this host's addresses", () => {
  const local = new Set(["10.0.0.5"]);

  assert.deepEqual(
    ["", "localhost", "127.0.0.2", "::1", "10.0.0.5", "10.0.0.6", "example.com"].map((host) =>
      isLocalHost(host, local),
    ),
    [true, true, true, true, true, false, false],
  );
});
