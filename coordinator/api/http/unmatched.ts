import type { FastifyInstance } from "fastify";

import { ClusterduckError } from "../../../common/errors.js";

/** HEAD is left out: it is allowed wherever GET is. */
const METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "QUERY"] as const;

/**
 * Answers the requests below the server's prefix that match no route: 405 if the path has routes for other methods,
 * otherwise 404. This takes one wildcard route, because a route for each path and method slows down the start.
 */
export function addFallbackRoute(server: FastifyInstance): void {
  server.route({
    method: [...METHODS],
    url: "/*",
    // Respond in a hook, before the body is read.
    onRequest: ({ method, url }, reply, done) => {
      const allowed = allowedMethods(server, url);
      if (allowed.length === 0 || allowed.includes(method)) return void reply.callNotFound();
      void reply.header("allow", allowed.join(", "));
      const message = `Method ${method} is not allowed for ${url}: use ${allowed.join(", ")}`;
      done(Object.assign(new ClusterduckError("INVALID_ARGUMENT", message), { statusCode: 405 }));
    },
    handler: () => undefined,
  });
}

function allowedMethods(server: FastifyInstance, url: string): readonly string[] {
  const methods = METHODS.filter((method) => {
    const route = server.findRoute({ method, url }) as { readonly params: object } | null;
    return route !== null && !("*" in route.params);
  });
  return methods.includes("GET") ? [...methods, "HEAD"] : methods;
}
