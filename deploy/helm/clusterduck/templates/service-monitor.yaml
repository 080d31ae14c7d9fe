{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
{{- $secret := include "clusterduck.trustSecret" $ | quote }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "clusterduck.metadata" (dict "root" $ "component" "coordinator" "labels" .labels) }}
spec:
  selector:
    matchLabels: {{- include "clusterduck.selector" (list $ "ui") | nindent 6 }}
  endpoints:
    - port: https
      scheme: https
      {{- with .interval }}
      interval: {{ . }}
      {{- end }}
      authorization:
        credentials: { name: {{ $secret }}, key: metrics-token }
      tlsConfig:
        serverName: {{ include "clusterduck.host" (list $ "ui") }}
        ca:
          secret: { name: {{ $secret }}, key: ca.crt }
      # The alerting rules use these labels. A pod keeps its name across restarts, but not its address.
      relabelings:
        - { action: replace, targetLabel: job, replacement: clusterduck }
        - { action: replace, targetLabel: installation, replacement: {{ include "clusterduck.fullname" $ | quote }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
        {{- with .relabelings }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .metricRelabelings }}
      metricRelabelings: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
