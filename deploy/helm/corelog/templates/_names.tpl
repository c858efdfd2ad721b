{{/* Short enough for a StatefulSet's revision label with the pool's suffix. */}}
{{- define "corelog.name" -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "corelog.selector" -}}
app.kubernetes.io/name: corelog
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "corelog.labels" -}}
{{ include "corelog.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The domain of the pods' names. */}}
{{- define "corelog.domain" -}}
{{ include "corelog.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/*
The StatefulSets, by their suffix. A node's id is its pod's index after idPrefix, so dedicated controllers count from 1000.
*/}}
{{- define "corelog.pools" -}}
{{- if eq .Values.roles "combined" -}}
node: {roles: "broker,controller", values: controllers, idPrefix: ""}
{{- else -}}
controller: {roles: controller, values: controllers, idPrefix: "100"}
broker: {roles: broker, values: brokers, idPrefix: ""}
{{- end -}}
{{- end -}}

{{- define "corelog.voters" -}}
{{- $voters := list -}}
{{- range $suffix, $pool := include "corelog.pools" . | fromYaml -}}
{{- if contains "controller" $pool.roles -}}
{{- range until (int $.Values.controllers.replicas) -}}
{{- $host := printf "%s-%s-%d.%s" (include "corelog.name" $) $suffix . (include "corelog.domain" $) -}}
{{- $voters = append $voters (printf "%s%d@%s:9093" $pool.idPrefix . $host) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- join "," $voters -}}
{{- end -}}

{{- define "corelog.protocol" -}}
{{- if .Values.scram.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end -}}
{{- end -}}

{{/* Not empty if port 9404 is open. After `helm upgrade --reuse-values`, `admin` and `metrics` may be missing. */}}
{{- define "corelog.hasAdmin" -}}
{{- if ne (toString (.Values.admin).enabled) "false" }}true{{ end -}}
{{- end -}}

{{/* Not empty if port 9405 is open. */}}
{{- define "corelog.hasMetrics" -}}
{{- $enabled := toString (.Values.metrics).enabled -}}
{{- $isAdminConfigured := list .Values.config .Values.env | toJson | lower | regexMatch "corelog[._]admin[._]" -}}
{{- if or (eq $enabled "true") (and (ne $enabled "false") (not $isAdminConfigured)) -}}
true
{{- else if not (include "corelog.hasAdmin" .) -}}
{{- fail "the probes need a port: set admin.enabled or metrics.enabled to true" -}}
{{- end -}}
{{- end -}}
