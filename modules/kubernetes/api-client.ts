/** Reads and patches named objects. docs/decisions/libraries.md#kubernetes-api-client explains why it uses no library and no watch. */
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { text } from "node:stream/consumers";
import * as z from "zod";
import type { Clock } from "../../common/async/clock.js";
import { messageOf, tryOr } from "../../common/errors.js";
import { VERSION } from "../../common/version.js";
import { API_SERVER_HINT, KubernetesError } from "./api-error.js";
import type { ApiResource } from "./objects.js";
import { readServiceAccount } from "./service-account.js";
import type { AccountSettings, ServiceAccount } from "./service-account.js";

/** Longer than the default timeout of an admission webhook, 10 s. */
const WRITE_TIMEOUT_MS = 15_000;
const READ_TIMEOUT_MS = 5_000;
const RETRY_AFTER_MAX_MS = 60_000;
const REASON_LENGTH_MAX = 400;

const REJECTED_HINT = "Correct the field, or the admission policy or webhook that the message names";
const OPENSHIFT_REFUSAL = /is forbidden: endpoint address \S+ is not allowed/;
const OPENSHIFT_HINT =
  "OpenShift restricts pod addresses in an EndpointSlice. Add the verb create on endpointslices/restricted (API group discovery.k8s.io) to the coordinators' Role";
const HINTS: Readonly<Record<number, string>> = {
  400: REJECTED_HINT,
  401: "Check that the coordinators' ServiceAccount exists. If it was recreated, restart their pods. If you supply the token, replace the token in coordinator.kubernetes.token_file",
  403: "Restore the coordinators' Role and RoleBinding, for example with helm upgrade, or correct the object's name in coordinator.kubernetes. Also check the admission policies",
  404: "Create the object, for example with helm upgrade, or correct its name in coordinator.kubernetes",
  422: REJECTED_HINT,
  429: "Reduce the load on the API server, or give the coordinators a FlowSchema. The leader keeps retrying",
  500: "Check the API server's log and its admission webhooks. The leader keeps retrying",
};

type Patch = { readonly type: "merge-patch+json" | "apply-patch+yaml"; readonly body: object };

/** Methods throw KubernetesError, and do not retry. */
export class KubernetesApi {
  readonly #settings: AccountSettings;
  readonly #env: Readonly<NodeJS.ProcessEnv>;
  readonly #clock: Clock;
  readonly #agent = new Agent({ keepAlive: true, timeout: 30_000 });
  /** From `Retry-After`, on the monotonic clock. */
  #notBeforeMs = 0;

  constructor(settings: AccountSettings, env: Readonly<NodeJS.ProcessEnv>, clock: Clock) {
    this.#settings = settings;
    this.#env = env;
    this.#clock = clock;
  }

  get<Value>(resource: ApiResource<Value>, name: string, signal: AbortSignal): Promise<Value> {
    return this.#call(resource, name, null, signal);
  }

  /** A JSON merge patch. It fails with 409 if `body` has an outdated `resourceVersion`. */
  patch<Value>(
    resource: ApiResource<Value>,
    name: string,
    body: object,
    signal: AbortSignal,
  ): Promise<Value> {
    return this.#call(resource, name, { type: "merge-patch+json", body }, signal);
  }

  /** Server-side apply. Unlike POST, it can create an object with rights that `resourceNames` restricts. */
  apply<Value>(
    resource: ApiResource<Value>,
    name: string,
    body: object,
    signal: AbortSignal,
  ): Promise<Value> {
    return this.#call(resource, name, { type: "apply-patch+yaml", body }, signal);
  }

  close(): void {
    this.#agent.destroy();
  }

  async #call<Value>(
    resource: ApiResource<Value>,
    name: string,
    patch: Patch | null,
    signal: AbortSignal,
  ): Promise<Value> {
    const waitMs = this.#notBeforeMs - this.#clock.monotonicMs();
    if (waitMs > 0) await this.#clock.sleep(waitMs, signal);
    const account = readServiceAccount(this.#settings, this.#env);
    const path = resource.path(account.namespace, name);
    const { response, body } = await this.#send(account, path, patch, signal).catch((thrown: unknown) => {
      // Idle connections probably lead to the same failed server.
      for (const socket of Object.values(this.#agent.freeSockets).flat()) socket?.destroy();
      throw connectionError(account.server, thrown);
    });
    if ((response.statusCode ?? 0) >= 300) throw this.#refusal(response, body);
    const value = parseJsonAs(resource.schema, body);
    if (value !== undefined) return value;
    throw new KubernetesError(
      `${account.server} did not return a Kubernetes object`,
      "Check coordinator.kubernetes.server",
    );
  }

  #send(
    { server, ca, token }: ServiceAccount,
    path: string,
    patch: Patch | null,
    signal: AbortSignal,
  ): Promise<{ response: IncomingMessage; body: string }> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const outgoing = request(`${server}${path}${patch === null ? "" : "?fieldManager=clusterduck"}`, {
        method: patch === null ? "GET" : "PATCH",
        agent: this.#agent,
        ca,
        headers: {
          accept: "application/json",
          authorization: `Bearer ${token}`,
          "user-agent": `clusterduck/${VERSION}`,
          ...(patch === null ? {} : { "content-type": `application/${patch.type}` }),
        },
      });
      const timeoutMs = patch === null ? READ_TIMEOUT_MS : WRITE_TIMEOUT_MS;
      const cancel = this.#clock.deadline(timeoutMs, () =>
        outgoing.destroy(new Error(`no response within ${timeoutMs / 1_000} s`)),
      );
      // The `signal` option would also stay attached to the socket, which later requests reuse.
      const abort = (): void => void outgoing.destroy(new Error("cancelled"));
      signal.addEventListener("abort", abort);
      outgoing.on("close", () => {
        cancel();
        signal.removeEventListener("abort", abort);
      });
      outgoing.on("error", reject);
      outgoing.on(
        "response",
        (response) => void text(response).then((body) => resolve({ response, body }), reject),
      );
      outgoing.end(patch === null ? undefined : JSON.stringify(patch.body));
    });
  }

  #refusal({ statusCode = 0, statusMessage = "", headers }: IncomingMessage, body: string): KubernetesError {
    const pauseMs = Number(headers["retry-after"]) * 1_000 || (statusCode === 429 ? 1_000 : 0);
    this.#notBeforeMs = Math.max(
      this.#notBeforeMs,
      this.#clock.monotonicMs() + Math.min(pauseMs, RETRY_AFTER_MAX_MS),
    );
    const reason = parseJsonAs(z.object({ message: z.string() }), body)?.message ?? statusMessage;
    return new KubernetesError(
      `The Kubernetes API server returned ${statusCode}: ${reason.slice(0, REASON_LENGTH_MAX).replaceAll(/\p{Cc}+/gu, " ")}`,
      OPENSHIFT_REFUSAL.test(reason) ? OPENSHIFT_HINT : (HINTS[statusCode] ?? API_SERVER_HINT),
      statusCode,
    );
  }
}

function connectionError(server: string, thrown: unknown): KubernetesError {
  const { code = "" } = thrown as NodeJS.ErrnoException;
  return new KubernetesError(
    `Cannot reach the Kubernetes API server at ${server}: ${messageOf(thrown) || code}`,
    /CERT|SIGNATURE/.test(code)
      ? "Check that coordinator.kubernetes.ca_file and server match the API server's certificate"
      : API_SERVER_HINT,
  );
}

/** Undefined if the text is not JSON of that shape. */
export function parseJsonAs<Value>(schema: z.ZodType<Value>, json: string): Value | undefined {
  return tryOr(() => schema.parse(JSON.parse(json)), undefined);
}
