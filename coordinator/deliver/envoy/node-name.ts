import { ClusterduckError } from "../../../common/errors.js";
import { isTlsName } from "../../../common/tls/identity.js";

/** Validates Envoy's `node.id` and `node.cluster`. @throws ClusterduckError INVALID_ARGUMENT */
export function assertValidEnvoyNode(id: string, cluster: string): void {
  if (isTlsName(id) && isTlsName(cluster)) return;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Invalid Envoy node (id ${JSON.stringify(id)}, cluster ${JSON.stringify(cluster)}): node.id must be the name of this Envoy, and node.cluster the name of its load balancer`,
    { hint: "Generate a bootstrap file with: duckctl balancers bootstrap BALANCER" },
  );
}
