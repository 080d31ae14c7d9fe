import assert from "node:assert/strict";
import { test } from "node:test";

import { parseBind } from "./bind.js";

test("parseBind() interprets addresses as HAProxy does", () => {
  const cases = {
    ":80": "0.0.0.0:80",
    "*:80": "0.0.0.0:80",
    "127.0.0.1:8080,10.0.0.1:80": "127.0.0.1:8080 10.0.0.1:80",
    "[::1]:80": "::1:80",
    ":::80": ":::80",
    "ipv6@:80": ":::80",
    "ipv4@10.0.0.1:80": "10.0.0.1:80",
    "unix@/run/x.sock": "/run/x.sock",
    "/run/x.sock": "/run/x.sock",
  };
  for (const [text, expected] of Object.entries(cases)) {
    const result = parseBind(text);

    assert.equal(result.kind, "parsed", text);
    const endpoints = result.bind.endpoints.map((place) =>
      place.kind === "unix" ? place.path : `${place.host}:${place.port}`,
    );
    assert.equal(endpoints.join(" "), expected);
  }
});

test("parseBind() recognizes TLS, HTTP/2 and the PROXY protocol", () => {
  const result = parseBind("*:443 ssl crt /etc/site.pem alpn h2,http/1.1 accept-proxy name public v4v6");

  assert.deepEqual(result, {
    kind: "parsed",
    bind: {
      endpoints: [{ kind: "tcp", host: "0.0.0.0", port: 443, isIpv6Only: false }],
      tls: { certificate: "/etc/site.pem" },
      hasHttp2: true,
      isBehindProxy: true,
    },
  });
});

test("parseBind() rejects invalid and HAProxy-only syntax with a reason", () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    [":80 interface eth0", /has the parameter "interface", which only HAProxy supports/],
    [":443 ssl", /needs both "ssl" and "crt FILE"/],
    [":443 crt /x.pem", /needs both/],
    [":443 ssl crt /a\u0085b.pem", /has an invalid certificate path/],
    [":443 ssl crt /a.pem crt /b.pem", /has two certificates/],
    ...["", "80", ":0", ":70000", ":80-90", "host.example:80", "fd@3", "ipv4@[::1]:80", ":80;evil"].map(
      (text) => [text, /is not a valid listen address/] as const,
    ),
  ];
  for (const [text, expected] of cases) {
    const result = parseBind(text);

    assert.equal(result.kind, "refused", text);
    assert.match(result.problem, expected);
  }
});
