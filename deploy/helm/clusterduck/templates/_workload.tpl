{{/*
A StatefulSet with its headless Service and disruption budget.
Argument: a dict with root, component, port, pod (its own part of the pod spec), trustKeys, and restartOn (settings that a running pod cannot load).
*/}}
{{- define "clusterduck.workload" -}}
{{- $root := .root -}}
{{- $values := get $root.Values .component -}}
{{- $name := print (include "clusterduck.fullname" $root) "-" .component -}}
{{- $selector := include "clusterduck.selector" (list $root .component) -}}
{{- $annotations := dict "checksum/config" (toJson .restartOn | sha256sum) "kubectl.kubernetes.io/default-container" .component -}}
apiVersion: v1
kind: Service
{{ include "clusterduck.metadata" . }}
spec:
  clusterIP: None
  # Pods must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports: [{{ toJson .port }}]
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "clusterduck.metadata" . }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $values.replicaCount }}
  # After a full stop, no pod can become ready alone. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (fromYaml $selector) ($values.podLabels | default dict) ($root.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      annotations: {{- merge $annotations ($values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ $values.terminationGracePeriodSeconds }}
      {{- $optional := pick $values "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- $_ := set $optional "securityContext" $root.Values.podSecurityContext }}
      {{- $pullSecrets := $root.Values.imagePullSecrets | default list }}
      {{- range ($root.Values.global).imagePullSecrets }}
      {{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
      {{- end }}
      {{- $_ := set $optional "imagePullSecrets" (uniq $pullSecrets) }}
      {{- $_ := set $optional "affinity" (include "clusterduck.affinity" (list $values $selector) | fromYaml) }}
      {{- range $key, $value := $optional }}
      {{- if $value }}
      {{- dict $key $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- .pod | nindent 6 }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        - name: auth
          secret:
            secretName: {{ include "clusterduck.authSecret" $root | quote }}
            defaultMode: 0440
            items:
              - key: {{ $root.Values.auth.existingSecretPasswordListKey | default (include "clusterduck.passwordKey" $root) | quote }}
                path: password
        - name: trust
          secret:
            secretName: {{ include "clusterduck.trustSecret" $root | quote }}
            defaultMode: 0440
            items:
              {{- range .trustKeys }}
              - { key: {{ . }}, path: {{ . }} }
              {{- end }}
        # In memory, because redis.conf holds the password, and Redis blocks while it rewrites that file in a failover.
        - { name: tmp, emptyDir: { medium: Memory } }
        {{- if eq .component "redis" }}
        - { name: hooks, emptyDir: {} }
        {{- end }}
        {{- if not $values.persistence.enabled }}
        - { name: data, emptyDir: {} }
        {{- end }}
        {{- with $values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- with $values.persistence }}
  {{- if .enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with .annotations }}
        annotations: {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: {{ toJson .accessModes }}
        {{- with .storageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests: { storage: {{ quote .size }} }
  {{- end }}
  {{- end }}
{{- if $values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "clusterduck.metadata" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
{{- end }}

{{/* The user's affinity, plus the preset unless it has its own podAntiAffinity. Argument: (list VALUES SELECTOR). */}}
{{- define "clusterduck.affinity" -}}
{{- $values := first . -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (last . | fromYaml)) -}}
{{- $soft := dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) -}}
{{- $hard := dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term) -}}
{{- $affinity := $values.affinity | default dict | deepCopy -}}
{{- if and $values.podAntiAffinityPreset (not $affinity.podAntiAffinity) -}}
{{- $_ := set $affinity "podAntiAffinity" (eq $values.podAntiAffinityPreset "hard" | ternary $hard $soft) -}}
{{- end -}}
{{ toYaml $affinity }}
{{- end }}

{{/* What all containers share. Argument: a dict with root, image, values, mounts (paths by volume name) and optionally env. */}}
{{- define "clusterduck.container" -}}
{{- $registry := .image.registry | default (.root.Values.global).imageRegistry -}}
{{- $repository := list $registry .image.repository | compact | join "/" -}}
{{- /* Helm reads a number as a float, and would print a long one with an exponent. */ -}}
{{- $tag := kindIs "float64" .image.tag | ternary (int64 .image.tag) .image.tag -}}
{{- if .image.digest -}}
image: {{ print $repository "@" .image.digest | quote }}
{{- else -}}
image: {{ print $repository ":" ($tag | default .root.Chart.AppVersion) | quote }}
{{- end }}
imagePullPolicy: {{ .image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- with .root.Values.securityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .values.resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  {{- with concat (.env | default list) (.values.extraEnv | default list) }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
volumeMounts:
  {{- range $name, $path := merge .mounts (dict "config" "/etc/clusterduck" "auth" "/secrets/auth" "tmp" "/tmp") }}
  - { name: {{ $name }}, mountPath: {{ $path }} }
  {{- end }}
  {{- with .values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
