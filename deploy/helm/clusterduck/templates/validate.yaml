{{/* The rules that the schema cannot express. Helm applies nothing if one fails. */}}
{{- $name := include "clusterduck.fullname" . }}
{{- $auth := .Values.auth }}

{{- if and $auth.password $auth.existingSecret }}
{{- fail "auth.password and auth.existingSecret are both set; set only one" }}
{{- end }}
{{- if regexMatch `[\r\n]|^\s|\s$` ($auth.password | default "") }}
{{- fail "auth.password must be one line, without spaces at its start or end" }}
{{- end }}
{{- if and $auth.existingSecretPasswordListKey (not $auth.existingSecret) }}
{{- fail "auth.existingSecretPasswordListKey needs auth.existingSecret" }}
{{- end }}
{{- if not (or .Values.serviceAccount.create .Values.serviceAccount.name) }}
{{- fail "serviceAccount.create is false; set serviceAccount.name to an existing account" }}
{{- end }}
{{- if not (or .Values.redis.image.tag .Values.redis.image.digest) }}
{{- fail "the Redis image has no version; set redis.image.tag or redis.image.digest" }}
{{- end }}
{{- with regexFind "(?im)^[ \t]*(replicaof|slaveof|requirepass|masterauth|primaryauth|port|dir|daemonize[ \t]+yes|cluster-enabled[ \t]+yes|user[ \t]+default)(\\s|$)" (.Values.redis.config | default "") }}
{{- fail (printf "redis.config sets %q, but the chart manages roles, passwords, the port and the process; remove that line" (trim .)) }}
{{- end }}
{{- $policy := include "clusterduck.failoverPolicy" . | fromYaml }}
{{- $waitReplicas := int $policy.wait_replicas }}
{{- if ge $waitReplicas (int .Values.redis.replicaCount) }}
{{- fail (printf "failoverPolicy.wait_replicas is %d, but redis.replicaCount is %d and includes the primary, so no write could be confirmed; lower wait_replicas, or set redis.replicaCount to at least %d" $waitReplicas (int .Values.redis.replicaCount) (add1 $waitReplicas)) }}
{{- end }}
{{- if and $policy.wait_aof (not $waitReplicas) }}
{{- fail "failoverPolicy.wait_aof needs failoverPolicy.wait_replicas" }}
{{- end }}
{{- if and $policy.wait_aof (regexMatch `(?im)^[ \t]*appendonly[ \t]+["']?no` (.Values.redis.config | default "")) }}
{{- fail "failoverPolicy.wait_aof needs the AOF; remove \"appendonly no\" from redis.config" }}
{{- end }}

{{/* The rest compares with the running release, which "helm template" cannot see. */}}
{{- with and $auth.password (lookup "v1" "Secret" .Release.Namespace (print $name "-auth")) }}
{{- if ne .data.password (b64enc $auth.password) }}
{{- fail (printf "auth.password differs from the password in the Secret %s-auth. To change it, list both passwords in auth.existingSecret (see auth.existingSecretPasswordListKey), or uninstall and delete that Secret" $name) }}
{{- end }}
{{- end }}

{{- with lookup "v1" "ConfigMap" .Release.Namespace (print $name "-redis") }}
{{- $running := dig "agent" "nodes" list (get .data "clusterduck.yaml" | fromYaml) | first | default dict }}
{{- $wanted := include "clusterduck.clusterName" $ }}
{{- if and $running.cluster (ne $running.cluster $wanted) }}
{{- fail (printf "clusterName cannot change from %q to %q; keep it, or install a new release" $running.cluster $wanted) }}
{{- end }}
{{- end }}
