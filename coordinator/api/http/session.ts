import type { FastifyInstance } from "fastify";

import type { Caller } from "../../../common/auth/roles.js";
import { invalidArgument } from "../../../common/errors.js";
import type { HttpAuth } from "../access/http-auth.js";
import { assertKnownParameters } from "./streams/events.js";
import { assertJsonContentType } from "./json-body.js";

/** Much longer than any code or token. */
const BODY_BYTES_MAX = 4_096;

/** Adds `/session`: get the current user, sign in and sign out. */
export function addSessionRoutes(server: FastifyInstance, auth: HttpAuth): void {
  server.get("/session", async ({ raw, query }, reply) => {
    assertKnownParameters(query as Readonly<Record<string, string>>, []);
    return reply.header("cache-control", "no-store").send(callerView(auth.authenticate(raw)));
  });

  server.post(
    "/session",
    { bodyLimit: BODY_BYTES_MAX, onRequest: async ({ raw }) => assertJsonContentType(raw) },
    async ({ raw, body }, reply) => {
      const { code } = (body ?? {}) as { readonly code?: unknown };
      if (typeof code !== "string" || code === "")
        throw invalidArgument(
          "sign-in request",
          '{"code": "…"}',
          "Get a code with duckctl dashboard, or an access token with duckctl access create NAME",
        );
      const { caller, cookie } = await auth.signIn(raw, code);
      return reply.header("set-cookie", cookie).header("cache-control", "no-store").send(callerView(caller));
    },
  );

  server.delete("/session", async ({ raw }, reply) => {
    const { cookie } = await auth.signOut(raw);
    return reply.header("set-cookie", cookie).code(204).send();
  });
}

function callerView({ name, role, clusters }: Caller) {
  return { name, role, clusters };
}
