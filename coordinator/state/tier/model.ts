/** The stored records of the coordinators and the conditions that they report. The rules in ../model.ts apply. */
import type { ProxyFailure } from "../../../common/model/incident.js";
import type { CertificateExpiry } from "../../../common/model/node-certificate.js";
import type { RequestTally } from "../../../common/model/requests.js";

/** A coordinator, as it describes itself. The log keeps the set of voters separately. */
export type MemberRecord = {
  readonly id: string;
  /** Where the other coordinators reach it, host:port. */
  readonly raftAddress: string;
  /** Where agents and duckctl reach it. Empty until it has reported this. */
  readonly agentAddress: string;
  /** The address of its HTTP listener. Empty if it has none, or has not reported it yet. */
  readonly httpAddress: string;
  /** Where it serves Redis Sentinel clients. Absent if it does not. */
  readonly sentinelAddress?: string;
  readonly version: string;
  /** Equal for coordinators that share a loopback interface. */
  readonly networkIdentity: string;
  /** Generated once per data directory. A coordinator that returns with another ID has lost its Raft votes. */
  readonly diskId: string;
  /** The highest feature level that it supports. Absent in older records, which means 0. */
  readonly featureLevel?: number;
  /** The log index at which it last rejoined, which is part of its Raft ID. Absent if it never has. */
  readonly rejoinIndex?: number;
  readonly sinceMs: number;
  readonly removedAtMs: number | null;
};

/** A current or former leader. A leader records itself only after it has held leadership for a while. */
export type LeaderRecord = {
  readonly id: string;
  readonly term: number;
  readonly sinceMs: number;
  /** The loss of quorum before this leader's election has been reported. */
  readonly isOutageTold: boolean;
};

/** An ongoing problem that coordinators detect and an operator should know about. */
export type ConditionRecord =
  | {
      /** A coordinator is unavailable. */
      readonly kind: "missing";
      readonly coordinator: string;
      readonly sinceMs: number;
      /** The reason that the coordinator itself reports. Empty if there is none. */
      readonly cause: string;
    }
  | {
      /** A certificate expires soon. */
      readonly kind: "ending";
      /** The certificate's owner, as text for messages. */
      readonly certificate: string;
      /** The coordinator that owns it. Empty for the certificate of a CA or an agent. */
      readonly coordinator: string;
      readonly agent?: string;
      readonly endsAtMs: number;
      /** Why the coordinator's automatic renewal fails. */
      readonly renewalProblem?: string;
    }
  | SharedErrorsCondition
  | NodeCertificateCondition
  | LostAgentsCondition
  | ProxyFailuresCondition
  | KubernetesCondition;

/** Nodes of a cluster pass their checks, but fail for some proxies. */
type ProxyFailuresCondition = {
  readonly kind: "proxyFailures";
  readonly coordinator: "";
  readonly cluster: string;
  readonly failures: readonly ProxyFailure[];
};

/** The leader cannot read or update a Kubernetes object. */
export type KubernetesCondition = {
  readonly kind: "kubernetes";
  readonly coordinator: "";
  /** The kind and name, such as "Service cache-primary". */
  readonly object: string;
  /** Empty for the coordinators' StatefulSet. */
  readonly cluster: string;
  /** `error`: a primary Service is not known to route to the primary. */
  readonly severity: "error" | "warning";
  readonly message: string;
  readonly consequence: string;
  readonly hint: string;
  readonly sinceMs: number;
  /** The node that a primary Service selected when it was last read. Empty for none, and absent if unknown. */
  readonly selected?: string;
};

/** Clients' requests fail across a cluster whose nodes pass their checks. The counts are those at `sinceMs`. */
export type SharedErrorsCondition = RequestTally & {
  readonly kind: "sharedErrors";
  readonly coordinator: "";
  readonly cluster: string;
  readonly windowMs: number;
  readonly sinceMs: number;
};

/** Agents whose loss was reported together, and that have not returned. */
export type LostAgentsCondition = {
  readonly kind: "lostAgents";
  readonly coordinator: "";
  /** Unix milliseconds. It identifies the condition. */
  readonly reportedMs: number;
  readonly agents: readonly string[];
};

/** Certificates that health checks see on nodes expire soon. */
export type NodeCertificateCondition = CertificateExpiry & {
  readonly kind: "nodeCertificate";
  readonly coordinator: "";
};
