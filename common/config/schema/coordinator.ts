import * as z from "zod";
import { isLoopbackHost } from "../../net/loopback.js";
import { DAY_MS } from "../../text/duration.js";
import { PASSPHRASE_LENGTH_MIN } from "../../tls/passphrase.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import { byType, resolvedPath } from "./codec.js";
import type { ModelOf } from "./codec.js";
import { daemonKeys, listenOrOff, peer } from "./daemons.js";
import { defaulted, key, loadKeys, nullable, optional, optionalOr, section, splitFields } from "./keys.js";
import { hints } from "./hints.js";
import type { FieldsOf } from "./keys.js";
import { kubernetes } from "./modules/kubernetes.js";
import type { Place } from "./place.js";
import { sentinel } from "./modules/sentinel.js";
import { store } from "./store.js";
import { certifiedHost, filesOfPattern, httpTls, resolveTls, tls, tlsPattern } from "./tls.js";
import { delay, duration, durationOr, listen, name, oneOrMore, secureListen } from "./values.js";
import type { ListenConfig, SecretConfig } from "./values.js";

/* The `coordinator` and `transports` sections. They apply to one host and are not replicated. */

const COORDINATOR = CONFIG_DEFAULTS.coordinator;
const RAFT = CONFIG_DEFAULTS.raft;

const group = z.string().regex(/^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$/, "expected a group name or GID");

export const coordinatorKeys = {
  id: optional("id", name).describe("Unique ID of this coordinator. Default: the host name"),
  dataDir: optional("data_dir", resolvedPath).describe(
    `Persistent directory for the replicated log. Default: \`${COORDINATOR.dataDir}\`; regular users: under \`$XDG_STATE_HOME\` or \`~/.local/state\``,
  ),
  grpc: defaulted("listen", listen, `${COORDINATOR.grpc.host}:${COORDINATOR.grpc.port}`).describe(
    "gRPC address for agents and `duckctl`",
  ),
  http: optionalOr("http", listenOrOff, COORDINATOR.http)
    .showDefault()
    .describe("Address of the web UI, the HTTP API and metrics"),
  httpTls: nullable("http_tls", httpTls).describe(
    "Certificate that browsers trust, for `http` on a non-loopback address. Default: the one in `tls`",
  ),
  sentinel,
  controlGroup: optional("control_group", group).describe(
    "Unix group or GID that may also control this coordinator locally",
  ),
  advertise: nullable("advertise", peer).describe(
    "`host:port` that agents connect to. Default: `listen`, with a host address in place of a wildcard",
  ),
  tls: nullable("tls", tls).describe("mTLS certificates. Required to listen on a non-loopback address"),
  caKey: nullable("ca_key", resolvedPath).describe(
    "Private key of the CA, with which the coordinator issues and renews its certificate. A joining coordinator receives a copy",
  ),
  tlsHosts: defaulted("tls_hosts", oneOrMore(certifiedHost), []).describe(
    "More host names and IP addresses for the certificate that the coordinator issues from `ca_key`",
  ),
  agentTokenFile: optional("agent_token_file", resolvedPath).describe(
    "Tokens that let agents join, one per line",
  ),
  adminTokenFile: optional("admin_token_file", resolvedPath).describe(
    "Tokens for the `admin` role, one per line",
  ),
  metricsTokenFile: optional("metrics_token_file", resolvedPath).describe(
    "Tokens for `/metrics` only, one per line",
  ),
  ...daemonKeys,
  snapshotEntries: defaulted("snapshot_entries", z.int().min(100).max(10_000_000), 10_000).describe(
    "Log entries between snapshots. A larger number slows down restarts",
  ),
  triggerStopTimeoutMs: defaulted("trigger_stop_timeout", delay, "5s").describe(
    "Time that running trigger commands get to finish when the coordinator stops",
  ),
  agentHeartbeatMs: nullable("agent_heartbeat", duration({ minMs: 1_000, maxMs: 60_000 })).describe(
    "Heartbeat interval of agents, which may miss three. Default: `1s` up to 200 agents, rising to `10s` at 2,000",
  ),
  streamWorkers: nullable("stream_workers", z.int().min(0).max(64)).describe(
    "Processes for the agents' TLS connections in large fleets. Default: one per 2,000 agents, above 2,000",
  ),
  kubernetes: optional("kubernetes", kubernetes).describe(
    "Kubernetes Services that the leader updates, and StatefulSets whose size it follows",
  ),
  store: nullable("store", store).describe(
    "External store for the coordinators' state, instead of the built-in Raft log",
  ),
};

const passphrase = z
  .string()
  .min(PASSPHRASE_LENGTH_MIN, {
    message: `is too short: use at least ${PASSPHRASE_LENGTH_MIN} characters, for example from \`openssl rand -base64 24\``,
  })
  .max(1_000);

const raftKeys = {
  address: optionalOr("address", secureListen, { ...RAFT.address, isTls: false })
    .showDefault()
    .describe("Listen address for the other coordinators"),
  tls: optional("tls", tlsPattern).describe(
    `Path pattern of the certificates, instead of \`coordinator.tls\`. Default: \`${RAFT.tls}\` with a non-loopback \`tls://\` address`,
  ),
  passphrase: optional("passphrase", passphrase).describe(
    `Secret of at least ${PASSPHRASE_LENGTH_MIN} characters that all coordinators share`,
  ),
  passphraseFile: optional("passphrase_file", resolvedPath).describe(
    "File with the secret, instead of `passphrase`",
  ),
  bootstrap: defaulted("bootstrap", oneOrMore(peer), []).describe(
    "Addresses of some or all of the other coordinators",
  ),
  advertise: nullable("advertise", peer).describe(
    "`host:port` that the other coordinators connect to. Default: `address`",
  ),
  heartbeatMs: nullable(
    "heartbeat_interval",
    duration({ minMs: 5, maxMs: 10_000 }).register(hints, { hint: "subsecond" }),
  )
    .showDefault(RAFT.heartbeatMs)
    .describe(
      "Heartbeat interval of the leader; the same on all coordinators. If unset, an idle leader slows to 600 ms, at most 60% of `election_timeout`",
    ),
  electionMs: key("election_timeout", durationOr(RAFT.electionMs, { minMs: 50, maxMs: 50_000 })).describe(
    "Time without a heartbeat before a leader election starts. At least 5 heartbeat intervals",
  ),
  replaceDeadAfterMs: nullable(
    "replace_dead_after",
    duration({ minMs: 5_000, maxMs: 365 * DAY_MS }),
  ).describe(
    "Remove a coordinator that is unreachable this long, once a replacement has joined. With a passphrase, also lets coordinators rejoin automatically",
  ),
};

/** An entry of `transports`, the original clusterduck's syntax for the coordinator's listeners. */
export const transport = byType([
  section({
    type: key("type", z.literal("raft")).describe("The built-in Raft log, with several coordinators"),
    ...raftKeys,
  }),
  section({
    type: key("type", z.literal("http")).describe(
      "The original clusterduck's form of `coordinator.http`; set only one of them",
    ),
    listen: key("listen", listen).describe("Address of the web UI and the HTTP API"),
  }),
]);

export type CoordinatorConfig = Readonly<ReturnType<typeof toCoordinator>>;

/** Combines the `coordinator` section with `transports`. */
export function toCoordinator(
  { id, dataDir, controlGroup, ...fields }: FieldsOf<typeof coordinatorKeys>,
  transports: readonly ModelOf<typeof transport>[],
  place: Place,
) {
  const given = transports.find((each) => each.type === "raft");
  const [settings] = splitFields(raftKeys, given ?? loadKeys(raftKeys, {}, place));
  const { address, tls, passphrase: text, passphraseFile: file, ...raft } = settings;
  // As in the original clusterduck, `tls://` without `tls` selects the default files, except on loopback.
  const pattern = tls ?? (address.isTls && !isLoopbackHost(address.host) ? RAFT.tls : null);
  const passphrase: SecretConfig | null = file ? { file } : text ? { text } : null;
  const group = controlGroup === undefined ? {} : { controlGroup };
  const withGroup = ({ host, port }: ListenConfig): ListenConfig => ({ host, port, ...group });
  return {
    id: id ?? place.context.hostName,
    dataDir: dataDir ?? place.resolve(place.context.stateDirs.coordinator),
    ...fields,
    grpc: withGroup(fields.grpc),
    http: transports.find((each) => each.type === "http")?.listen ?? fields.http,
    tls: resolveTls(fields.tls ?? (pattern === null ? null : filesOfPattern(pattern)), "", place),
    raft: {
      ...raft,
      /** False for a standalone coordinator. With etcd, coordinators use this transport to exchange health votes. */
      isEnabled: given !== undefined || fields.store !== null,
      address: withGroup(address),
      passphrase,
    },
  } as const;
}
