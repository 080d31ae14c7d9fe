import assert from "node:assert/strict";
import { test } from "node:test";

import { renderNginx } from "../../../coordinator/render/nginx/render.js";
import { clusterSlice, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import { nginxConfig } from "../../../test/support/nginx-golden.js";
import { isCutover } from "./cutover.js";

for (const mode of ["file", "include", "marker"] as const)
  test(`in ${mode} mode, only an update that gives nginx its first usable server is a cutover`, () => {
    const using = (...hosts: number[]) => {
      const nodes = [1, 2, 3].map((host) =>
        nodeSlice(`10.0.0.${host}:80`, hosts.includes(host) ? {} : { place: "out" }),
      );
      const config = nginxConfig({ mode, mayBeEmpty: true });
      const rendering = renderNginx(viewOf(config, [clusterSlice(nodes, { skipsFailing: true })]));
      assert.equal(rendering.kind, "rendered");
      return rendering.files[0]?.text ?? "";
    };

    assert.equal(isCutover(using(1, 2), using(3)), true);
    assert.equal(isCutover(using(), using(3)), true);
    assert.equal(isCutover(using(1, 2), using(2, 3)), false);
    assert.equal(isCutover(using(1), using()), false);
    assert.equal(isCutover("", using(1)), false, "a new upstream has no clients yet");

    const withSorryPage = (...hosts: number[]) =>
      using(...hosts).replace("server 10.0.0.1:80", "server 10.0.0.9:80 backup;\n$&");
    assert.equal(isCutover(withSorryPage(1, 2), withSorryPage(3)), true);
    assert.equal(isCutover(withSorryPage(), withSorryPage(3)), true);
    assert.equal(isCutover(withSorryPage(1), withSorryPage()), false);
    const withOwnServer = (host: number) => withSorryPage(host).replace(":80 backup;", ":80;");
    assert.equal(isCutover(withOwnServer(1), withOwnServer(2)), false);
  });
