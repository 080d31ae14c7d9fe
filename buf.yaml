version: v2
modules:
  - path: proto
lint:
  use: [STANDARD]
  # Their names are gRPC's, Envoy's and etcd's.
  ignore: [proto/envoy, proto/etcd, proto/grpc]
breaking:
  use: [PACKAGE]
