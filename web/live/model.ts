import type {
  ApplyConfigResponse,
  CompareConfigsResponse,
  ConfigRevision,
  ExplainResponse,
  Failover as WireFailover,
  GetConfigResponse,
  GetRenderedConfigResponse,
  GetStatusResponse,
  Incident as WireIncident,
  Node as WireNode,
  Restart as WireRestart,
  Run as WireRun,
  Trigger as WireTrigger,
} from "../../proto/gen/clusterduck/v1/control_pb.js";
import type {
  GetMeasurementsResponse,
  GetUptimeResponse,
} from "../../proto/gen/clusterduck/v1/history_pb.js";
import type { Observation as WireObservation } from "../../proto/gen/clusterduck/v1/model_pb.js";
import type { CloudEvent } from "../../common/events/cloud-event.js";
import type { Json } from "./json.js";

export type StatusJson = Json<GetStatusResponse>;
export type ProblemJson = StatusJson["problems"][number];
export type ClusterJson = StatusJson["clusters"][number];
export type BalancerJson = StatusJson["balancers"][number];
export type RenderedConfigJson = Json<GetRenderedConfigResponse>;
export type ConfigJson = Json<GetConfigResponse>;
export type ConfigRevisionJson = Json<ConfigRevision>;
export type ConfigDiffJson = Json<CompareConfigsResponse>;
export type ConfigChangeJson = ConfigDiffJson["changes"][number];
export type ConfigPlanJson = Json<ApplyConfigResponse>;
export type CoordinatorJson = StatusJson["coordinators"][number];
export type AgentJson = StatusJson["agents"][number];
export type NodeJson = Json<WireNode>;
export type ObservationJson = Json<WireObservation>;
export type TriggerJson = Json<WireTrigger>;
export type RestartJson = Json<WireRestart>;
export type RunJson = Json<WireRun>;
export type FailoverJson = Json<WireFailover>;
export type IncidentJson = Json<WireIncident>;
export type UptimeResponseJson = Json<GetUptimeResponse>;
export type UptimeJson = UptimeResponseJson["clusters"][number];
export type TimeByStatusJson = UptimeJson["buckets"][number];
export type MeasurementsResponseJson = Json<GetMeasurementsResponse>;
export type MeasurementPointJson = MeasurementsResponseJson["clusters"][number]["points"][number];
export type Event = CloudEvent;
export type ExplainJson = Json<ExplainResponse>;

export function keyOf({ cluster, addr }: { readonly cluster: string; readonly addr: string }): string {
  return `${cluster}/${addr}`;
}

/** The current user of the web UI. A "guest" has not signed in and has read-only access. */
export type UiSession = {
  readonly name: string;
  readonly role: "guest" | "viewer" | "operator" | "admin";
  /** The clusters that the user's role is limited to. Null means all clusters. */
  readonly clusters: readonly string[] | null;
};
