/** Everything that initializes grpc-js. Only `import()` this file: an agent without gRPC checks does not need it. */
export { Client, connectivityState, credentials, Metadata } from "@grpc/grpc-js";
export { evaluateCallError, evaluateServingStatus } from "./grpc-status.js";
