/** Fuzzes the coordinator's HTTP server: the web UI, the REST API, probes and metrics. */
import { connect } from "node:net";
import { ROUTES } from "../../../coordinator/api/http/routes.js";
import type { OpenInterface } from "../fuzz-interface.js";
import { mangledText } from "../mangle.js";
import { anyObject } from "../messages.js";
import { sendRawBytes } from "./raw.js";

const PAGES = [
  "/",
  "/livez",
  "/readyz?verbose",
  "/metrics",
  "/api/v1/events?since=1",
  "/api/v1/openapi.json",
];

export const openHttp: OpenInterface = async ({ members, token }) => {
  const requests = [...PAGES.map((path) => ["GET", path] as const), ...ROUTES.map(requestOf)];
  return {
    name: "HTTP",
    converse: async (chance) => {
      const { http } = chance.pick(members);
      const [verb, path] = chance.pick(requests);
      const body =
        verb === "GET"
          ? ""
          : JSON.stringify({ cluster: "web", addr: "127.0.0.1:7003", ...anyObject(chance, 0) });
      const head = [
        `${verb} ${path} HTTP/1.1`,
        ...[`Host: ${http}`, `Authorization: Bearer ${token}`, "Content-Type: application/json"],
        `Content-Length: ${Buffer.byteLength(body)}`,
      ];
      const request = `${head.join("\r\n")}\r\n\r\n${body}`;
      const bytes = chance.oneIn(4) ? Buffer.from(request) : mangledText(request, chance);
      const socket = connect({ host: "127.0.0.1", port: Number(http.split(":")[1]) });
      const response = (await sendRawBytes(socket, bytes)).toString("latin1");
      // Bad input must never cause an internal error. A 503 is acceptable.
      if (/^HTTP\/1\.1 500/.test(response))
        throw new Error(
          `${JSON.stringify(bytes.toString("latin1").slice(0, 2_000))} is answered with ${response}`,
        );
    },
    close: () => undefined,
  };
};

function requestOf({ verb, path }: (typeof ROUTES)[number]): readonly [string, string] {
  // Other path parameters get an unknown id, so that no coordinator is removed or made the leader.
  const filled = path.replaceAll("{cluster}", "web").replaceAll("{addr}", "127.0.0.1:7001");
  return [verb, `/api/v1${filled.replace("{name}", "web").replaceAll(/\{\w+\}/g, "nobody")}`];
}
