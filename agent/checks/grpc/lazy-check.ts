import { grpcOptions } from "../../../common/config/checks/grpc.js";
import type { CheckContext, HealthCheck } from "../check.js";
import { parseOptions } from "../parse-options.js";

/**
 * Loads the `grpc` check on demand, so that an agent without one does not initialize grpc-js.
 * @throws ClusterduckError CONFIG_INVALID for invalid options.
 */
export function createLazyGrpcCheck(context: CheckContext): HealthCheck {
  parseOptions(grpcOptions, context.config);
  const loading = import("../grpc.js").then(({ createGrpcCheck }) => createGrpcCheck(context));
  return {
    run: (signal) => loading.then((check) => check.run(signal)),
    close: () => void loading.then((check) => check.close()),
  };
}
