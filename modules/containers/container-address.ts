/** Chooses the address at which other hosts reach a container. It asks for a label instead of guessing. Pure. */
import { isIP } from "node:net";
import { ClusterduckError } from "../../common/errors.js";
import { formatAddress, nodeAddress } from "../../common/model/address.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import type { ContainerDetails } from "./docker-api.js";

/** The validated labels `clusterduck.port`, `clusterduck.network` and `clusterduck.host`. */
export type AddressLabels = {
  readonly port: number | undefined;
  readonly network: string | undefined;
  readonly host: string | undefined;
  /** Decides between several ports if `port` is not set. */
  readonly preferredPort: number | undefined;
};

type Binding = { readonly containerPort: number; readonly ip: string; readonly port: number };

export function holdsAddress({ State }: ContainerDetails): boolean {
  return ["running", "paused", "stopping"].includes(State.Status);
}

/**
 * @param details Of the container that owns the network namespace.
 * @param ownHost This host's address.
 * @throws ClusterduckError INVALID_ARGUMENT, with the label to add as its hint.
 */
export function containerAddress(details: ContainerDetails, labels: AddressLabels, ownHost: string): string {
  const exposed = Object.keys({ ...details.Config.ExposedPorts, ...details.NetworkSettings.Ports }).flatMap(
    (key) => portOf(key, "tcp"),
  );
  const innerPort = (): number => labels.port ?? onlyPort(exposed, "exposes", labels.preferredPort);
  if (details.HostConfig.NetworkMode === "host") return addressOf(labels.host ?? ownHost, innerPort());
  const networks = new Map(Object.entries(details.NetworkSettings.Networks ?? {}));
  const networkLabels = [...networks.keys()]
    .flatMap((name) => (name === "none" ? [] : `clusterduck.network=${name}`))
    .join(" or ");
  if (labels.network !== undefined) {
    const { IPAddress = "", GlobalIPv6Address = "" } = networks.get(labels.network) ?? {};
    const ip = IPAddress === "" ? GlobalIPv6Address : IPAddress;
    if (ip !== "") return addressOf(ip, innerPort());
    const hint = networkLabels === "" ? "Connect it to that network" : `Set the label ${networkLabels}`;
    throw noAddress(`it has no address in network ${JSON.stringify(labels.network)}`, hint);
  }
  const published = bindingsOf(details).filter(
    ({ containerPort }) => containerPort === (labels.port ?? containerPort),
  );
  const ports = published.map(({ containerPort }) => containerPort);
  if (ports.length > 0) {
    const preferred = ports.find((port) => port === labels.preferredPort);
    const chosen = onlyPort(ports, "publishes", preferred);
    const bindings = published.filter(({ containerPort }) => containerPort === chosen);
    return publishedAddress(bindings, labels.host, ownHost);
  }
  const outer = bindingsOf(details).find(({ port }) => port === labels.port);
  if (outer !== undefined) {
    const hint = `Set the label clusterduck.port=${outer.containerPort}, the port inside the container`;
    throw noAddress(`port ${outer.port} is a port of the host`, hint);
  }
  throw noAddress(
    labels.port === undefined ? "it publishes no TCP port" : `it does not publish port ${labels.port}`,
    networkLabels === ""
      ? "Publish the port"
      : `Publish the port, or add the label ${networkLabels} if all load balancers and coordinators can reach that network`,
  );
}

/**
 * The port at which `host` reaches a port of the container. A port of the host that leads to the container stands for
 * itself. Null if the port is not published.
 */
export function publishedPort(
  details: ContainerDetails,
  host: string,
  port: number,
  protocol: "tcp" | "udp",
): number | null {
  const isReachable = ({ ip }: Binding): boolean => isLoopbackHost(host) || !isLoopbackHost(ip);
  const bindings = bindingsOf(details, protocol).filter(isReachable);
  const matching = bindings.filter(({ containerPort }) => containerPort === port);
  const chosen = bindingOn(host, matching) ?? matching[0] ?? bindings.find((each) => each.port === port);
  return chosen?.port ?? null;
}

function bindingOn(host: string, bindings: readonly Binding[]): Binding | undefined {
  const wildcard = isIP(host) === 6 ? "::" : "0.0.0.0";
  return bindings.find(({ ip }) => ip === host || ip === wildcard || ip === "");
}

/**
 * Docker lists no ports for a stopped container, but its configuration has them, unless they are random (port 0). A
 * running container that lists none has lost them with its network.
 */
function bindingsOf(details: ContainerDetails, protocol = "tcp"): readonly Binding[] {
  const { NetworkSettings, HostConfig } = details;
  const [actual = [], configured = []] = [NetworkSettings.Ports, HostConfig.PortBindings].map((ports) =>
    Object.entries(ports ?? {}).flatMap(([key, bindings]) =>
      portOf(key, protocol).flatMap((containerPort) =>
        (bindings ?? []).map(({ HostIp, HostPort }) => ({
          containerPort,
          ip: HostIp,
          port: /^\d+$/.test(HostPort) ? Number(HostPort) : 0,
        })),
      ),
    ),
  );
  return (actual.length > 0 || holdsAddress(details) ? actual : configured).toSorted(
    (left, right) => left.port - right.port,
  );
}

/** @param bindings Of one port of the container. */
function publishedAddress(
  bindings: readonly Binding[],
  hostLabel: string | undefined,
  ownHost: string,
): string {
  const host = hostLabel ?? ownHost;
  // The label may name an address that is translated to the binding's.
  const chosen = bindingOn(host, bindings) ?? (hostLabel === undefined ? undefined : bindings[0]);
  if (chosen !== undefined) return addressOf(host, chosen.port);

  const specific = bindings.filter(({ ip }) => ip !== "::" && ip !== "0.0.0.0");
  const external = specific.filter(({ ip }) => !isLoopbackHost(ip));
  const usable = external.length === 0 && isLoopbackHost(ownHost) ? specific : external;
  const [first] = usable;
  if (first !== undefined && usable.every(({ ip }) => ip === first.ip))
    return addressOf(first.ip, first.port);
  const ips = [...new Set(bindings.map(({ ip }) => ip))].join(", ");
  if (first !== undefined)
    throw noAddress(
      `its port is published on several addresses (${ips})`,
      `Add a label such as clusterduck.host=${first.ip}`,
    );
  if (specific.length < bindings.length) {
    throw noAddress(
      `its port is published only on ${ips}, but this host's address is ${ownHost}`,
      "Publish the port on all addresses, or add the label clusterduck.host with an address of that IP version",
    );
  }
  throw noAddress(
    `its port is published only on ${ips}, which other hosts cannot reach`,
    `Publish the port on ${ownHost}, or add the label clusterduck.host=${specific[0]?.ip} if only this host uses it`,
  );
}

function onlyPort(
  ports: readonly number[],
  verb: "exposes" | "publishes",
  preferred: number | undefined,
): number {
  const [first, ...others] = [...new Set(ports)].sort((left, right) => left - right);
  if (preferred !== undefined && (first === undefined || others.length > 0)) return preferred;
  if (first === undefined)
    throw noAddress("its port is unknown", "Add the label clusterduck.port with the port that it listens on");
  if (others.length === 0) return first;
  const list = [first, ...others.slice(0, 9), ...(others.length > 9 ? ["…"] : [])].join(", ");
  throw noAddress(`it ${verb} several ports (${list})`, `Add a label such as clusterduck.port=${first}`);
}

function portOf(key: string, wanted: string): readonly number[] {
  const [, digits, protocol = "tcp"] = /^(\d+)(?:\/(\w+))?$/.exec(key) ?? [];
  return digits === undefined || protocol !== wanted ? [] : [Number(digits)];
}

function addressOf(host: string, port: number): string {
  return nodeAddress(formatAddress({ kind: "tcp", host, port }));
}

export function noAddress(problem: string, hint: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", problem, { hint });
}
