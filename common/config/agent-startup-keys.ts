/** The settings that an agent reads only when it starts: its identity, its custom checks and its listeners. */
export const AGENT_STARTUP_KEYS = [
  "id",
  "stateDir",
  "execChecks",
  "extensions",
  "tls",
  "dns",
  "http",
  "datacenter",
  "dnsConsulDomain",
  "recursors",
  "dnsTrustedClients",
  "consulApi",
  "agentCheck",
  "probes",
  "preStopSocket",
  "sentinel",
] as const;
