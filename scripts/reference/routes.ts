import assert from "node:assert/strict";

import type { ControlMethod } from "../../common/grpc/control-methods.js";
import { openApiOf } from "../../coordinator/api/http/openapi.js";
import { ROUTES } from "../../coordinator/api/http/routes.js";
import { METHOD_TABLE } from "../../coordinator/api/method-table.js";
import { code } from "./markdown.js";

type Paths = Record<string, Record<string, { readonly summary: string }>>;

/** The paths with handlers of their own, and the method whose permissions each has. Null: it needs none. */
const AUTHORIZED_AS: Readonly<Record<string, ControlMethod | null>> = {
  "/events": "watchEvents",
  "/history": "watchEvents",
  "/log": "watchLog",
  "/sd/prometheus": "listNodes",
  "/session": null,
};

/** Every operation of the OpenAPI document, sorted by path. */
export function routeList(): string {
  const paths = Object.entries(openApiOf("")["paths"] as Paths);
  const items = paths
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .flatMap(([path, operations]) =>
      Object.entries(operations).map(([key, { summary }]) => {
        const verb = key.toUpperCase();
        return `- ${code(`${verb} ${path}`)} (${roleOf(verb, path)}): ${summary}`;
      }),
    );
  return items.join("\n");
}

function roleOf(verb: string, path: string): string {
  const method =
    ROUTES.find((each) => each.verb === verb && each.path === path)?.method ?? AUTHORIZED_AS[path];
  assert.ok(method !== undefined, `Add ${path} to AUTHORIZED_AS`);
  if (method === null) return "any";
  const { role, scope } = METHOD_TABLE[method];
  return scope === "tier" ? `${role}†` : role;
}
