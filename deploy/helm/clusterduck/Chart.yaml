apiVersion: v2
name: clusterduck
description: Redis or Valkey with automatic failover, fencing, and a Service that follows the primary
type: application
version: 1.0.0-alpha.23
appVersion: 1.0.0-alpha.23
# Native sidecars are on by default from 1.29.
kubeVersion: ">=1.29.0-0"
keywords: [redis, valkey, failover, sentinel, high-availability]
