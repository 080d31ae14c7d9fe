import { ClusterduckError } from "../../../common/errors.js";
import { isTlsName } from "../../../common/tls/identity.js";

/** What an Envoy's node says: its own name, and that of its balancer. @throws ClusterduckError INVALID_ARGUMENT */
export function assertIsNamed(id: string, cluster: string): void {
  if (isTlsName(id) && isTlsName(cluster)) return;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Invalid Envoy node (id ${JSON.stringify(id)}, cluster ${JSON.stringify(cluster)}): node.id must be the name of this Envoy, and node.cluster the name of its load balancer`,
    { hint: "Generate a bootstrap file with: duckctl balancers bootstrap BALANCER" },
  );
}
