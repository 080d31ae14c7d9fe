import type { Timestamp } from "@bufbuild/protobuf/wkt";
import type { Grant } from "../../../common/auth/roles.js";
import type * as control from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type {
  GetMeasurementsResponse,
  GetUptimeResponse,
} from "../../../proto/gen/clusterduck/v1/history_pb.js";
import type { Observation as WireObservation } from "../../../proto/gen/clusterduck/v1/model_pb.js";
import type { CloudEvent } from "../../../common/events/cloud-event.js";

/**
 * The JSON form of a protobuf message in the REST API (`toPlain` in common/wire): 64-bit integers are numbers, enums
 * are strings, timestamps are ISO 8601, and unset fields are null.
 */
export type Json<Value> = Value extends bigint
  ? number
  : Value extends string | boolean
    ? Value
    : Value extends number
      ? `${number}` extends `${Value}`
        ? number
        : string
      : Value extends Timestamp
        ? string
        : Value extends readonly (infer Item)[]
          ? readonly Json<Item>[]
          : {
              readonly [
                Key in keyof Value as Key extends `$${string}` ? never : Key
              ]-?: undefined extends Value[Key] ? Json<NonNullable<Value[Key]>> | null : Json<Value[Key]>;
            };

export type StatusJson = Json<control.GetStatusResponse>;
export type ProblemJson = StatusJson["problems"][number];
export type ClusterJson = StatusJson["clusters"][number];
export type BalancerJson = StatusJson["balancers"][number];
export type RenderedConfigJson = Json<control.GetRenderedConfigResponse>;
export type ConfigJson = Json<control.GetConfigResponse>;
export type ConfigRevisionJson = Json<control.ConfigRevision>;
export type ConfigDiffJson = Json<control.CompareConfigsResponse>;
export type ConfigChangeJson = ConfigDiffJson["changes"][number];
export type ConfigPlanJson = Json<control.ApplyConfigResponse>;
export type CoordinatorJson = StatusJson["coordinators"][number];
export type AgentJson = StatusJson["agents"][number];
export type NodeJson = Json<control.Node>;
export type ObservationJson = Json<WireObservation>;
export type TriggerJson = Json<control.Trigger>;
export type RestartJson = Json<control.Restart>;
export type RunJson = Json<control.Run>;
export type FailoverJson = Json<control.Failover>;
export type IncidentJson = Json<control.Incident>;
export type UptimeResponseJson = Json<GetUptimeResponse>;
export type UptimeJson = UptimeResponseJson["clusters"][number];
export type TimeByStatusJson = UptimeJson["buckets"][number];
export type MeasurementsResponseJson = Json<GetMeasurementsResponse>;
export type MeasurementPointJson = MeasurementsResponseJson["clusters"][number]["points"][number];
export type Event = CloudEvent;
export type ExplainJson = Json<control.ExplainResponse>;

/** The current user of the web UI. A "guest" has not signed in and has read-only access. */
export type UiSession = Grant & { readonly name: string };
