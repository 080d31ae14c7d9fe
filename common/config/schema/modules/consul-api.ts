import { isLoopbackHost } from "../../../net/loopback.js";
import { resolvedPath } from "../codec.js";
import { listenerSection } from "../daemons.js";
import { key, nullable } from "../keys.js";
import type { FieldsOf } from "../keys.js";
import { line, listen } from "../values.js";

const consulApiKeys = {
  listen: key("listen", listen).describe("Address for Consul clients"),
  token: nullable("token", line.min(1).max(1_000)).describe(
    "The token that clients must send; required beyond loopback",
  ),
  tokenFile: nullable("token_file", resolvedPath).describe(
    "File with one accepted token per line, instead of `token`. Changes need no reload",
  ),
};
export type ConsulApiConfig = FieldsOf<typeof consulApiKeys>;

/** The agent's Consul-compatible HTTP API. */
export const consulApi = listenerSection(consulApiKeys).map((api, place) => {
  if (api === null) return null;
  const { listen, token, tokenFile } = api;
  if (token !== null && tokenFile !== null)
    place.at("token_file").report("cannot be combined with token: remove one of them");
  if (token === null && tokenFile === null && !isLoopbackHost(listen.host))
    place.report(
      `needs a token, because other hosts can reach ${listen.host}: use { listen: HOST:PORT, token_file: FILE }, or only a port to listen on loopback`,
    );
  return api;
});
