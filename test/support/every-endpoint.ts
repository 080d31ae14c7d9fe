/** Calls every HTTP route and control method of an in-process coordinator, with parameters that are chosen by name. */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { setTimeout as sleep } from "node:timers/promises";
import { fromJson, toJsonString } from "@bufbuild/protobuf";
import type { DescMethod, JsonObject, Message } from "@bufbuild/protobuf";
import type { FastifyInstance } from "fastify";

import { ClusterduckError, tryOr } from "../../common/errors.js";
import { routeParametersOf } from "../../coordinator/api/http/parse-request.js";
import { pathParameterNames, ROUTES } from "../../coordinator/api/http/routes.js";

const RATE_LIMIT_PAUSE_MS = 200;

type HttpRoute = { readonly verb: string; readonly url: string };
export type CallResult = { readonly isOk: boolean; readonly text: string };

/** Runs `start`, and also returns the routes that it has registered with the HTTP server. */
export async function recordRoutes<Result>(start: () => Promise<Result>) {
  const routes: HttpRoute[] = [];
  const onServer = (message: unknown): void =>
    void (message as { fastify: FastifyInstance }).fastify.addHook("onRoute", ({ method, url }) => {
      if (typeof method === "string" && method !== "HEAD") routes.push({ verb: method, url });
    });
  subscribe("fastify.initialization", onServer);
  const started = await start().finally(() => unsubscribe("fastify.initialization", onServer));
  return { started, routes };
}

/** Sends those of `values` that the route accepts. */
export async function callHttp(
  address: string,
  { verb, url }: HttpRoute,
  headers: Record<string, string>,
  values: JsonObject,
): Promise<CallResult> {
  const route = ROUTES.find(
    (each) => each.verb === verb && `/api/v1${each.path}` === url.replaceAll(/:(\w+)/g, "{$1}"),
  );
  const accepted =
    route === undefined
      ? /\/(log|session)$/.test(url)
        ? []
        : ["cluster"]
      : routeParametersOf(route)
          .map(({ name }) => name)
          .filter((name) => !pathParameterNames(route).includes(name));
  const given = Object.entries(values).filter(([name]) => accepted.includes(name)) as [string, string][];
  const path = url
    .replace("*", "")
    .replaceAll(/:(\w+)/g, (_all, name: string) => encodeURIComponent((values[name] ?? "1") as string));
  const query = verb === "GET" ? `?${new URLSearchParams(given).toString()}` : "";
  const response = await fetch(`http://${address}${path}${query}`, {
    method: verb,
    headers: {
      ...headers,
      accept: "application/json",
      ...(verb === "POST" && { "content-type": "application/json" }),
    },
    ...(verb === "POST" && { body: JSON.stringify(Object.fromEntries(given)) }),
  });
  const text = await response.text();
  if (response.status !== 429) return { isOk: response.ok, text };
  await sleep(RATE_LIMIT_PAUSE_MS);
  return callHttp(address, { verb, url }, headers, values);
}

/** Like `callHttp`. Reads a stream to its end. */
export async function callRpc(calls: object, method: DescMethod, values: JsonObject): Promise<CallResult> {
  const { cluster = "", addr = "" } = values;
  const given = Object.entries({ ...values, node: { cluster, addr } }).filter(([name, value]) =>
    tryOr(() => Boolean(fromJson(method.input, { [name]: value })), false),
  );
  const call = Reflect.get(calls, method.localName) as (
    request: Message,
  ) => Promise<Message> | AsyncIterable<Message>;
  let text = "";
  try {
    const result = call(fromJson(method.input, Object.fromEntries(given)));
    for await (const message of result instanceof Promise ? [await result] : result)
      text += toJsonString(method.output, message);
    return { isOk: true, text };
  } catch (thrown) {
    if (!(thrown instanceof ClusterduckError)) throw thrown;
    if (thrown.code === "OVERLOADED")
      return sleep(RATE_LIMIT_PAUSE_MS).then(() => callRpc(calls, method, values));
    return { isOk: false, text: `${text}${thrown.message} ${thrown.hint ?? ""}` };
  }
}

/** Reads server-sent events until they match `end`, or the response ends. */
export async function readEventStream(
  url: string,
  headers: Record<string, string>,
  end: RegExp,
): Promise<string> {
  const response = await fetch(url, { headers: { ...headers, accept: "text/event-stream" } });
  let text = "";
  for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk;
    if (end.test(text) && text.endsWith("\n\n")) break;
  }
  return text;
}
