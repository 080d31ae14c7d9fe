/** The REST routes of the method table, as a flat list. */
import type { DescMethod } from "@bufbuild/protobuf";

import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { METHOD_TABLE } from "../method-table.js";
import type { RestRoute } from "../method-table.js";

export type Route = RestRoute & { readonly method: ControlMethod };

export const ROUTES: readonly Route[] = Object.entries(METHOD_TABLE).flatMap(([method, { routes }]) =>
  routes.map((route) => ({ ...route, method: method as ControlMethod })),
);

export function methodOf({ method }: Route): DescMethod {
  return ControlService.method[method];
}

export function pathParameterNames({ path }: Route): readonly string[] {
  return [...path.matchAll(/\{(\w+)\}/g)].map(([, name = ""]) => name);
}
