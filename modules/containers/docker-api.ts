/** A client for the Docker Engine API, which Podman also serves. It sends only GET requests. */
import { once } from "node:events";
import { get } from "node:http";
import type { IncomingMessage } from "node:http";
import * as z from "zod";
import { withAnySignal } from "../../common/async/any-signal.js";
import type { Clock } from "../../common/async/clock.js";
import { withDeadline } from "../../common/async/deadline.js";
import { ClusterduckError, hasCode, tryOr, type ErrorCode } from "../../common/errors.js";
import { formatDuration } from "../../common/text/duration.js";

/** The minor versions of API 1.x whose replies this client knows. */
const VERSIONS = { oldest: 24, newest: 52 };
const TIMEOUT_MS = 10_000;
const REPLY_BYTES_MAX = 16 * 2 ** 20;
const EVENT_CHARS_MAX = 2 ** 20;
/** These change no address or state. A container's own health check causes some of them every few seconds. */
const IGNORED_ACTION = /^(exec|health_status|attach|resize|top|sync|mount|unmount)/;
const DAEMON_HINT = "Check that Docker or Podman is running, and that the source's socket is its API socket";

const minorVersion = z
  .string()
  .regex(/^1\.\d{1,4}$/)
  .transform((text) => Number(text.slice(2)));
const versionReply = z.object({ ApiVersion: minorVersion, MinAPIVersion: minorVersion.optional() });
const containerId = z.string().regex(/^\w[\w.-]{0,254}$/);
const eventLine = z.object({ Type: z.string(), Action: z.string() });
const labels = z.record(z.string(), z.string()).nullish();
const listReply = z.array(
  z.object({ Id: containerId, Names: z.array(z.string()).nullish(), Labels: labels }),
);
/** Key: the container's port, such as `80/tcp`. */
const portMap = z
  .record(
    z.string(),
    z.array(z.object({ HostIp: z.string().default(""), HostPort: z.string().default("") })).nullable(),
  )
  .nullish();
const network = z.object({ IPAddress: z.string().optional(), GlobalIPv6Address: z.string().optional() });
/** Parsing drops all other fields, including the container's environment with its secrets. */
const inspectReply = z.object({
  State: z.object({ Status: z.string(), StartedAt: z.string() }),
  Config: z.object({ ExposedPorts: z.record(z.string(), z.unknown()).nullish() }),
  HostConfig: z.object({ NetworkMode: z.string().default(""), PortBindings: portMap }),
  NetworkSettings: z.object({ Ports: portMap, Networks: z.record(z.string(), network).nullish() }),
});

export type ContainerSummary = z.output<typeof listReply>[number];
export type ContainerDetails = z.output<typeof inspectReply>;

/** All methods throw ClusterduckError: INVALID_ARGUMENT if a reply is unusable, other codes if there is no reply. */
export class DockerApi {
  readonly #socketPath: string;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  #prefix = "";

  /** @param signal Closes all connections. */
  constructor(socketPath: string, clock: Clock, signal: AbortSignal) {
    this.#socketPath = socketPath;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** Picks the newest version that both sides know, or the daemon's oldest if it has dropped all of ours. */
  async negotiate(): Promise<void> {
    const { ApiVersion: newest, MinAPIVersion: oldest = 0 } = await this.#json("/version", versionReply);
    if (newest < VERSIONS.oldest) {
      const problem = `the daemon has API version 1.${newest}, but at least 1.${VERSIONS.oldest} is required`;
      throw new ClusterduckError("VERSION_UNSUPPORTED", problem, { hint: "Upgrade Docker or Podman" });
    }
    this.#prefix = `/v1.${Math.max(oldest, Math.min(newest, VERSIONS.newest))}`;
  }

  /** The containers that have this label, including stopped ones. */
  list(label: string): Promise<readonly ContainerSummary[]> {
    const filters = encodeURIComponent(JSON.stringify({ label: [label] }));
    return this.#json(`/containers/json?all=1&filters=${filters}`, listReply);
  }

  /** Null if the container has been removed. */
  async inspect(id: string): Promise<ContainerDetails | null> {
    try {
      return await this.#json(`/containers/${encodeURIComponent(id)}/json`, inspectReply);
    } catch (thrown) {
      if (hasCode(thrown, "NOT_FOUND")) return null;
      throw thrown;
    }
  }

  /**
   * Resolves once subscribed to the events of all containers and networks. It sets no filter: Podman 4 matches a label
   * only together with its value, and the events of a network or of a pod's infra container lack the node's labels.
   */
  async subscribe(handlers: { onEvent(): void; onEnd(error: ClusterduckError): void }): Promise<void> {
    const response = await this.#request("/events", async (opened) => opened);
    const destroy = (): void => void response.destroy();
    this.#signal.addEventListener("abort", destroy, { once: true });
    if (this.#signal.aborted) destroy();
    let pending = "";
    response.setEncoding("utf8");
    response.on("data", (chunk: string) => {
      const lines = (pending + chunk).split("\n");
      pending = lines.pop() ?? "";
      if (pending.length > EVENT_CHARS_MAX) destroy();
      if (lines.some(mayChangeNodes)) handlers.onEvent();
    });
    response.on("error", () => undefined);
    response.on("close", () =>
      handlers.onEnd(new ClusterduckError("UNREACHABLE", "the daemon's event stream ended", DAEMON_HINT)),
    );
  }

  #json<Reply>(path: string, schema: z.ZodType<Reply>): Promise<Reply> {
    return this.#request(path, async (response) => {
      const chunks: Buffer[] = [];
      let bytes = 0;
      for await (const chunk of response as AsyncIterable<Buffer>) {
        bytes += chunk.length;
        if (bytes > REPLY_BYTES_MAX) throw unusable(path, `more than ${REPLY_BYTES_MAX / 2 ** 20} MiB`);
        chunks.push(chunk);
      }
      const parsed = schema.safeParse(
        tryOr((): unknown => JSON.parse(Buffer.concat(chunks).toString()), null),
      );
      if (!parsed.success) throw unusable(path, "a reply that is not in the format of the Docker API");
      return parsed.data;
    });
  }

  /** The timeout covers the request and `read`. */
  #request<Result>(path: string, read: (response: IncomingMessage) => Promise<Result>): Promise<Result> {
    return withDeadline(this.#clock, TIMEOUT_MS, (expired) =>
      withAnySignal([this.#signal, expired], async (signal) => {
        const request = get({
          socketPath: this.#socketPath,
          path: this.#prefix + path,
          agent: false,
          signal,
        });
        // An error after the response has arrived also ends the response, and is handled there.
        request.on("error", () => undefined);
        try {
          const [response] = (await once(request, "response", { signal })) as [IncomingMessage];
          if (response.statusCode === 200) return await read(response);
          const code = response.statusCode === 404 ? "NOT_FOUND" : "INVALID_ARGUMENT";
          throw unusable(path, `HTTP status ${response.statusCode}`, code);
        } catch (thrown) {
          request.destroy();
          if (thrown instanceof ClusterduckError) throw thrown;
          if (!expired.aborted) throw connectionError(thrown);
          const problem = `the daemon did not respond within ${formatDuration(TIMEOUT_MS)}`;
          throw new ClusterduckError("TIMED_OUT", problem, DAEMON_HINT);
        }
      }),
    );
  }
}

/** An unknown action counts, because the names vary: Docker's `die` and `destroy` are Podman's `died` and `remove`. */
function mayChangeNodes(line: string): boolean {
  const event = tryOr(() => eventLine.parse(JSON.parse(line)), null);
  return (
    event === null ||
    (["container", "network", "pod"].includes(event.Type) && !IGNORED_ACTION.test(event.Action))
  );
}

function unusable(path: string, what: string, code: ErrorCode = "INVALID_ARGUMENT"): ClusterduckError {
  return new ClusterduckError(code, `GET ${path.split("?")[0]} returned ${what}`, DAEMON_HINT);
}

function connectionError(cause: unknown): ClusterduckError {
  if (hasCode(cause, "EACCES")) {
    const hint = "Run the agent as root, or add its user to the group that owns the socket";
    return new ClusterduckError("PERMISSION_DENIED", "permission denied", { cause, hint });
  }
  const problem = hasCode(cause, "ENOENT")
    ? "the socket does not exist"
    : `the connection failed (${(cause as NodeJS.ErrnoException).code})`;
  return new ClusterduckError("UNREACHABLE", problem, { cause, hint: DAEMON_HINT });
}
