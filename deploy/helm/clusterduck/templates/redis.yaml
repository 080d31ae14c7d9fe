{{- define "clusterduck.redisPod" -}}
automountServiceAccountToken: false
# The agent reads /proc to see an exit, and to distinguish a busy server from a hung one.
shareProcessNamespace: true
initContainers:
  # A native sidecar starts before Redis and stops after it.
  - name: agent
    restartPolicy: Always
    command: [duck-agent]
    {{- $mounts := dict "data" "/data" "hooks" "/run/hooks" "trust" "/secrets/trust" }}
    {{- $lastValidConfig := dict "name" "DUCK_CONFIG_COPY_DIR" "value" "/data/agent" }}
    {{- include "clusterduck.container" (dict "root" . "image" .Values.image "values" .Values.agent "mounts" $mounts "env" (list $lastValidConfig)) | nindent 4 }}
    ports:
      - { name: probes, containerPort: 8602 }
      - { name: sentinel, containerPort: 26379 }
    startupProbe:
      httpGet: { path: /livez, port: 8602 }
      periodSeconds: 1
      timeoutSeconds: 3
      failureThreshold: 120
    livenessProbe:
      httpGet: { path: /livez, port: 8602 }
      timeoutSeconds: 5
      failureThreshold: 6
containers:
  # No liveness probe: a server that is busy or loading its data must not be killed.
  - name: redis
    command: [sh, /etc/clusterduck/start-redis.sh, /etc/clusterduck/redis.conf, /secrets/auth/password]
    {{- $password := dict "secretKeyRef" (dict "name" (include "clusterduck.authSecret" .) "key" (include "clusterduck.passwordKey" .)) }}
    {{- $env := list (dict "name" "REDISCLI_AUTH" "valueFrom" $password) }}
    {{- include "clusterduck.container" (dict "root" . "image" .Values.redis.image "values" .Values.redis "mounts" (omit $mounts "trust") "env" $env) | nindent 4 }}
    ports:
      - { name: redis, containerPort: 6379 }
    lifecycle:
      preStop:
        {{- /* The agent accepts a timeout of at most 1 h. */}}
        {{- $seconds := div .Values.redis.terminationGracePeriodSeconds 3 | min 3600 }}
        exec: { command: [sh, /etc/clusterduck/pre-stop.sh, {{ $seconds }}s] }
    readinessProbe:
      httpGet: { path: /readyz, port: 8602 }
      periodSeconds: 2
      timeoutSeconds: 3
  {{- with .Values.redis.extraContainers }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- $config := mergeOverwrite (include "clusterduck.agentConfig" . | fromYaml) (.Values.agent.config | default dict | deepCopy) }}
{{- $files := merge (dict "redis.conf" (include "clusterduck.redisConfig" .)) ((.Files.Glob "files/*").AsConfig | fromYaml) -}}
apiVersion: v1
kind: ConfigMap
{{ include "clusterduck.metadata" (dict "root" . "component" "redis") }}
data: {{- merge (dict "clusterduck.yaml" (toYaml $config)) $files | toYaml | nindent 2 }}
---
{{ include "clusterduck.workload" (dict
  "root" .
  "component" "redis"
  "port" (dict "name" "redis" "port" 6379)
  "pod" (include "clusterduck.redisPod" .)
  "trustKeys" (list "ca.crt" "agent-token")
  "restartOn" (list $files (pick $config.agent "sentinel" "dns" "http" "consul_api" "agent_check" "exec_checks" "extensions" "tls"))
) }}
