/**
 * A fake Docker API on a Unix socket. The files in `docker-replies/` were recorded from Docker 20.10.24 and Podman 5.8.2,
 * and shortened to the relevant fields. Their first line has the version and an event; each other line has a container's
 * entry in the list and its inspection. Each container is named after how it was run.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { ServerResponse } from "node:http";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { ContainerDetails } from "../../modules/containers/docker-api.js";
import { mapValues } from "../../common/map-values.js";
import { atEnd, temporaryFolder } from "./at-end.js";

export type RecordedContainer = {
  readonly summary: {
    readonly Id: string;
    readonly Names: readonly string[];
    readonly Labels: Record<string, string>;
  };
  readonly details: ContainerDetails;
};
type Header = { readonly version: { ApiVersion: string; MinAPIVersion?: string }; readonly event: object };
type Engine = "docker" | "podman";

function readRecording(engine: Engine): Header & { readonly containers: readonly RecordedContainer[] } {
  const text = readFileSync(new URL(`docker-replies/${engine}.jsonl`, import.meta.url), "utf8");
  const [header, ...containers] = text
    .trim()
    .split("\n")
    .map((line): unknown => JSON.parse(line));
  return { ...(header as Header), containers: containers as RecordedContainer[] };
}

/** A container recorded from Docker, under another name and with more labels. */
export function recordedContainer(
  recorded: string,
  name: string,
  labels: Record<string, string> = {},
): RecordedContainer {
  const found = readRecording("docker").containers.find(({ summary }) => summary.Names[0] === `/${recorded}`);
  if (found === undefined) throw new Error(`No recorded container ${recorded}`);
  const summary = {
    Id: `id-${name}`,
    Names: [`/${name}`],
    Labels: { "clusterduck.cluster": "web", ...labels },
  };
  return { summary, details: found.details };
}

/** The container with other published ports. @param ports The host's port for each key such as `80/tcp`. */
export function withPorts(
  { summary, details }: RecordedContainer,
  ports: Readonly<Record<string, number>>,
): RecordedContainer {
  const Ports = mapValues(ports, (port) => [{ HostIp: "0.0.0.0", HostPort: String(port) }]);
  return { summary, details: { ...details, NetworkSettings: { Ports } } };
}

export async function startFakeDocker(t: TestContext, engine: Engine = "docker") {
  const recording = readRecording(engine);
  const subscribers = new Set<ServerResponse>();
  let { containers } = recording;
  const server = createServer(({ method, url = "" }, response) => {
    const [, version, path = ""] = /^(?:\/v1\.(\d+))?([^?]*)/.exec(url) ?? [];
    daemon.requests.push(`${method} ${url.split("?")[0]}`);
    if (daemon.intercept(path, response)) return;
    const send = (status: number, body: unknown): void =>
      void response.writeHead(status).end(JSON.stringify(body));
    const { ApiVersion, MinAPIVersion = "1.0" } = daemon.version;
    const isSupported =
      Number(version) >= Number(MinAPIVersion.slice(2)) && Number(version) <= Number(ApiVersion.slice(2));
    if (path === "/version") return send(200, daemon.version);
    if (!isSupported) return send(400, { message: "unsupported version" });
    if (path === "/containers/json")
      return send(
        200,
        containers.map(({ summary }) => summary),
      );
    if (path === "/events") {
      // As in Podman 4, a label filter without a value matches no event.
      if (!url.includes("label")) subscribers.add(response.on("close", () => subscribers.delete(response)));
      return response.flushHeaders();
    }
    const found = containers.find(({ summary }) => path === `/containers/${summary.Id}/json`);
    return found === undefined ? send(404, { message: "no such container" }) : send(200, found.details);
  });
  const daemon = {
    socket: join(await temporaryFolder(t), "docker.sock"),
    version: recording.version,
    requests: [] as string[],
    /** Returns true if it has taken over the request. */
    intercept: (_path: string, _response: ServerResponse): boolean => false,
    /** Replaces the containers, and sends an event. */
    set: (...next: readonly RecordedContainer[]): void => {
      containers = next;
      daemon.emit(recording.event);
    },
    emit: (event: object): void => {
      for (const response of subscribers) response.write(`${JSON.stringify(event)}\n`);
    },
    start: async (): Promise<void> => void (await once(server.listen(daemon.socket), "listening")),
    stop: async (): Promise<void> => {
      const closed = new Promise((resolve) => server.close(resolve));
      server.closeAllConnections();
      await closed;
    },
  };
  await daemon.start();
  atEnd(t, daemon.stop);
  return daemon;
}
