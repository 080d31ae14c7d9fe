import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../load.js";
import type { ConsulApiConfig } from "./consul-api.js";
import { maskSecrets } from "../../secrets/masks.js";

function consulApiOf(value: string): ConsulApiConfig | null {
  return parseConfigText(`agent: {consul_api: ${value}}`, "a.yaml", {}).agent.consulApi;
}

test("consul_api is off by default, and a port alone means loopback", () => {
  assert.equal(parseConfigText("agent: {}", "a.yaml", {}).agent.consulApi, null);
  assert.equal(consulApiOf("off"), null);
  assert.equal(consulApiOf("false"), null);
  assert.deepEqual(consulApiOf("8500"), {
    listen: { host: "127.0.0.1", port: 8500 },
    token: null,
    tokenFile: null,
  });
  assert.deepEqual(consulApiOf("'[::1]:8500'")?.listen, { host: "::1", port: 8500 });
});

test("consul_api needs exactly one source of tokens beyond loopback", () => {
  for (const open of ["'0.0.0.0:8500'", "{listen: '[::]:8500'}", "'consul.example.org:8500'"])
    assert.throws(() => consulApiOf(open), /agent\.consul_api: needs a token/, open);
  assert.throws(() => consulApiOf("{listen: '0.0.0.0:8500', token: ''}"), /consul_api/);
  assert.throws(
    () => consulApiOf("{listen: 8500, token: hunter2, token_file: /t}"),
    ({ message }: Error) => message.includes("cannot be combined with token") && !message.includes("hunter2"),
  );
  assert.equal(consulApiOf("{listen: '0.0.0.0:8500', token: hunter2}")?.token, "hunter2");
  assert.equal(consulApiOf("{listen: '0.0.0.0:8500', token_file: /t}")?.tokenFile, "/t");
});

test("the token of consul_api is masked like other secrets", () => {
  assert.doesNotMatch(maskSecrets("agent: {consul_api: {listen: 8500, token: hunter2}}", "key"), /hunter2/);
});
