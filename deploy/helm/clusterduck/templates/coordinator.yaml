{{- define "clusterduck.coordinatorPod" -}}
serviceAccountName: {{ include "clusterduck.serviceAccount" . | quote }}
automountServiceAccountToken: true
containers:
  - name: coordinator
    command: [tini, --, duck-coordinator]
    {{- $mounts := dict "data" "/var/lib/clusterduck" "trust" "/secrets/trust" }}
    {{- $lastValidConfig := dict "name" "DUCK_CONFIG_COPY_DIR" "value" "/var/lib/clusterduck/coordinator" }}
    {{- include "clusterduck.container" (dict "root" . "image" .Values.image "values" .Values.coordinator "mounts" $mounts "env" (list $lastValidConfig)) | nindent 4 }}
    ports:
      - { name: grpc, containerPort: 7400 }
      - { name: raft, containerPort: 9910 }
      - { name: https, containerPort: 8484 }
      - { name: sentinel, containerPort: 26379 }
    readinessProbe:
      httpGet: { path: /readyz, port: 8484, scheme: HTTPS }
      periodSeconds: 2
      timeoutSeconds: 3
    # A coordinator serves no HTTP while it waits for its peers to bootstrap or join, and a restart would not help.
    startupProbe:
      httpGet: { path: /livez, port: 8484, scheme: HTTPS }
      periodSeconds: 2
      timeoutSeconds: 3
      failureThreshold: 1800
    livenessProbe:
      httpGet: { path: /livez, port: 8484, scheme: HTTPS }
      timeoutSeconds: 5
      failureThreshold: 6
  {{- with .Values.coordinator.extraContainers }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- $extra := .Values.coordinator.config | default dict }}
{{- $config := mergeOverwrite (include "clusterduck.coordinatorConfig" . | fromYaml) (deepCopy $extra) }}
{{- /* Helm reads YAML 1.1, in which a trigger's key "on" is the boolean true. */}}
{{- range $config.clusters }}
{{- range .triggers }}
{{- if hasKey . "true" }}
{{- $_ := unset (set . "on" (get . "true")) "true" }}
{{- end }}
{{- end }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
{{ include "clusterduck.metadata" (dict "root" . "component" "coordinator") }}
data: {{- dict "clusterduck.yaml" (toYaml $config) | toYaml | nindent 2 }}
---
{{ include "clusterduck.workload" (dict
  "root" .
  "component" "coordinator"
  "port" (dict "name" "grpc" "port" 7400)
  "pod" (include "clusterduck.coordinatorPod" .)
  "trustKeys" (list "ca.crt" "ca.key" "passphrase" "agent-token" "admin-token" "metrics-token")
  "restartOn" (list $config.coordinator $extra.transports)
) }}
