/**
 * Translates labels that were written for Traefik's Docker provider into tags for its Consul catalog provider. Pure.
 * Traefik ignores the case of option names. Source: pkg/provider/docker and pkg/provider/consulcatalog in Traefik.
 */
import type { SourceProblem } from "../../common/model/source-problem.js";
import type { LabelValues } from "../../common/config/labels.js";

export type TraefikContext = {
  /** The name that the Docker provider would give to the container's service if its labels define none. */
  readonly implicitService: string;
  /** The result of `traefikDefinitions` for all containers whose labels become tags. */
  readonly definitions: ReadonlySet<string>;
  /** The port at the node's host that leads to a port of the container. Null if there is none. */
  readonly outerPort: (port: number, protocol: "tcp" | "udp") => number | null;
};

type Translation = {
  readonly labels: LabelValues;
  readonly problems: readonly Pick<SourceProblem, "message" | "hint">[];
};

const PORT_LABEL = /^(traefik\.(http|tcp|udp)\.services\.[^.]+\.loadbalancer\.)(server|healthcheck)\.port$/i;
const DEFINITION = /^traefik\.(http|tcp|udp)\.(service|middleware)s\.([^.]+)\./i;
const REFERENCE =
  /^traefik\.(http|tcp|udp)\.(?:routers\.[^.]+|middlewares\.[^.]+\.(?:chain|errors))\.(service|middleware)s?$/i;

/** The container's TCP port that the labels route to. Undefined unless there is exactly one. */
export function traefikPort(labels: LabelValues): number | undefined {
  const ports = new Set(
    portLabels(labels).flatMap(({ port, protocol, isCheck }) => (isCheck || protocol === "udp" ? [] : port)),
  );
  return ports.size === 1 ? [...ports][0] : undefined;
}

/** The services and middlewares that the labels define, such as "http middleware auth". */
export function traefikDefinitions(labels: LabelValues): readonly string[] {
  return Object.keys(labels).flatMap((key) => {
    const [, protocol, kind, name] = DEFINITION.exec(key) ?? [];
    return name === undefined ? [] : `${protocol} ${kind} `.toLowerCase() + name;
  });
}

export function forConsulProvider(labels: LabelValues, context: TraefikContext): Translation {
  return withOuterPorts(withConsulNames(labels, context), context);
}

function withConsulNames(labels: LabelValues, { definitions, implicitService }: TraefikContext): LabelValues {
  const own = traefikDefinitions(labels);
  const implicit = implicitService.match(/[\p{L}\p{N}]+/gu)?.join("-");
  const entries = Object.entries(labels).flatMap(([key, value]): [string, string][] => {
    // The Consul provider selects services by the exact tag, and the Docker provider parses a boolean.
    if (/^traefik\.enable$/i.test(key)) return [["traefik.enable", value.replace(/^(?:1|t|true)$/i, "true")]];
    const [, protocol, kind] = REFERENCE.exec(key) ?? [];
    if (kind === undefined) return [[key, value]];
    const scope = `${protocol} ${kind} `.toLowerCase();
    const isImplicit =
      /\.routers\.[^.]+\.service$/i.test(key) &&
      value.replace(/@docker$/, "") === implicit &&
      !definitions.has(scope + implicit) &&
      !own.some((each) => each.startsWith(scope));
    // The Consul provider names that service after the cluster, and a router without a service gets it.
    if (isImplicit) return [];
    // Other names stay, because Traefik may also run the Docker provider.
    const moved = (reference: string): string => {
      const [name, provider] = reference.trim().split("@");
      return provider === "docker" && definitions.has(`${scope}${name}`)
        ? `${name}@consulcatalog`
        : reference;
    };
    return [[key, value.split(",").map(moved).join(",")]];
  });
  return Object.fromEntries(entries);
}

function withOuterPorts(labels: LabelValues, { outerPort }: TraefikContext): Translation {
  const translated = new Map(Object.entries(labels));
  const problems: Translation["problems"][number][] = [];
  const ports = portLabels(labels);
  for (const { key, service, port, protocol, isCheck } of ports) {
    const outer = outerPort(port, protocol);
    if (!isCheck) {
      // Port 0 fails every request. The unchanged number could reach another program on the host.
      translated.set(key, String(outer ?? 0));
      if (outer === null)
        problems.push({
          message: `does not publish the port of its label ${key}=${port}, so Traefik cannot reach that service`,
          hint: "Publish the port, or remove the label",
        });
    } else if (ports.some((each) => !each.isCheck && each.service === service && each.port === port)) {
      // By default, Traefik checks each server at its own port.
      translated.delete(key);
    } else if (outer !== port) {
      // Traefik discards a service whose instances differ in their health check, so this port cannot be translated.
      for (const other of translated.keys())
        if (other.toLowerCase().startsWith(`${service}healthcheck.`)) translated.delete(other);
      problems.push({
        message: `does not publish the port of its label ${key}=${port} under the same number, so Traefik's own health check is off`,
        hint: `Remove the label, or publish the port as ${port}:${port}`,
      });
    }
  }
  return { labels: Object.fromEntries(translated), problems };
}

function portLabels(labels: LabelValues) {
  return Object.entries(labels).flatMap(([key, value]) => {
    const [, service, section, kind] = PORT_LABEL.exec(key.toLowerCase()) ?? [];
    if (service === undefined || !/^[1-9]\d{0,4}$/.test(value.trim())) return [];
    const protocol = section === "udp" ? "udp" : "tcp";
    return [{ key, service, protocol, port: Number(value), isCheck: kind === "healthcheck" } as const];
  });
}
