{{- $name := include "corelog.name" . -}}
{{- $voters := include "corelog.voters" . -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "voters" $voters -}}
{{- if ne $installed $voters -}}
{{- fail "roles, controllers.replicas and clusterDomain cannot change: new voters with empty logs could outvote the old ones" -}}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "corelog.labels" . | nindent 4 }}
data:
  voters: {{ $voters | quote }}
  server.properties: |
    {{- include "corelog.config" . | trim | nindent 4 }}
