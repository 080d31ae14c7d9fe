{{/* The addresses of all coordinators. Argument: (list ROOT PORT). */}}
{{- define "clusterduck.coordinators" -}}
{{- $root := first . -}}
{{- range until (int $root.Values.coordinator.replicaCount) }}
- {{ include "clusterduck.fullname" $root }}-coordinator-{{ . }}.{{ include "clusterduck.host" (list $root "coordinator") }}:{{ last $ }}
{{- end }}
{{- end }}

{{- define "clusterduck.coordinatorConfig" -}}
{{- $name := include "clusterduck.fullname" . -}}
{{- $cluster := include "clusterduck.clusterName" . | quote -}}
{{- $host := include "clusterduck.host" (list . "coordinator") -}}
clusters:
  {{ $cluster }}:
    type: redis
    failover: auto
    {{- $policy := dict "connect_by" "ip" "bootstrap_expect" .Values.redis.replicaCount "wait_for_primary" "5m" }}
    failover_policy: {{ mergeOverwrite $policy (.Values.failoverPolicy | default dict) | toJson }}
    agents: ["{{ $name }}-redis-*"]
    health_checks:
      - { type: info, require_role: primary, every: 1s, password_file: /secrets/auth/password }
coordinator:
  id: ${POD_NAME}
  data_dir: /var/lib/clusterduck/coordinator
  pid_file: /tmp/duck-coordinator.pid
  listen: 0.0.0.0:7400
  advertise: ${POD_NAME}.{{ $host }}:7400
  http: 0.0.0.0:8484
  {{- if .Values.service.sentinel.enabled }}
  sentinel: { listen: "0.0.0.0:26379", password_file: /secrets/auth/password }
  {{- end }}
  tls: { ca: /secrets/trust/ca.crt }
  ca_key: /secrets/trust/ca.key
  tls_hosts:
    - {{ $name }}-ui
    - {{ $name }}-ui.{{ .Release.Namespace }}.svc
    - {{ include "clusterduck.host" (list . "ui") }}
  agent_token_file: /secrets/trust/agent-token
  admin_token_file: /secrets/trust/admin-token
  metrics_token_file: /secrets/trust/metrics-token
  kubernetes:
    stateful_set: {{ $name }}-coordinator
    clusters:
      {{ $cluster }}:
        stateful_set: {{ $name }}-redis
        primary_service: {{ $name }}-primary
        {{- if .Values.service.replicas.enabled }}
        replica_service: {{ $name }}-replicas
        {{- end }}
transports:
  - type: raft
    address: 0.0.0.0:9910
    advertise: ${POD_NAME}.{{ $host }}:9910
    passphrase_file: /secrets/trust/passphrase
    replace_dead_after: 30s
    bootstrap: {{- include "clusterduck.coordinators" (list . 9910) | indent 6 }}
{{- end }}

{{/* The failover_policy that the coordinators get, which coordinator.config can change too. */}}
{{- define "clusterduck.failoverPolicy" -}}
{{- $config := mergeOverwrite (include "clusterduck.coordinatorConfig" . | fromYaml) (.Values.coordinator.config | default dict | deepCopy) -}}
{{ dig "clusters" (include "clusterduck.clusterName" .) "failover_policy" dict $config | toYaml }}
{{- end }}

{{- define "clusterduck.agentConfig" -}}
agent:
  id: ${POD_NAME}
  coordinators: {{- include "clusterduck.coordinators" (list . 7400) | indent 4 }}
  state_dir: /data/agent
  tls: { ca: /secrets/trust/ca.crt }
  join_token_file: /secrets/trust/agent-token
  probes: 0.0.0.0:8602
  pre_stop_socket: /run/hooks/pre-stop.sock
  {{- if .Values.service.sentinel.enabled }}
  sentinel: { listen: "0.0.0.0:26379", password_file: /secrets/auth/password }
  {{- end }}
  dns: false
  http: false
  nodes:
    - cluster: {{ include "clusterduck.clusterName" . | quote }}
      addr: ${POD_NAME}.{{ include "clusterduck.host" (list . "redis") }}:6379
{{- end }}

{{- define "clusterduck.redisConfig" -}}
dir /data
appendonly yes
save ""
repl-diskless-sync-delay 0
# Lets the other replicas resume without a full sync after a failover.
repl-backlog-size 16mb
{{- if (include "clusterduck.failoverPolicy" . | fromYaml).wait_replicas | int }}
# After a restart of all pods, this proves that the primary's AOF has every confirmed write.
appendfsync always
{{- end }}
{{ .Values.redis.config }}
{{- end }}
