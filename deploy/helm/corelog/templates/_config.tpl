{{/* The server.properties of all nodes. What differs between them is in their variables. */}}
{{- define "corelog.config" -}}
{{- $protocol := include "corelog.protocol" . -}}
{{- $brokers := ternary .Values.controllers.replicas .Values.brokers.replicas (eq .Values.roles "combined") | int -}}
{{- $replicas := min 3 $brokers -}}
{{- $isr := ternary 2 1 (ge $brokers 3) -}}
{{- $config := dict
  "controller.quorum.voters" (include "corelog.voters" .)
  "controller.listener.names" "CONTROLLER"
  "inter.broker.listener.name" "INTERNAL"
  "listener.security.protocol.map" (printf "CLIENT:%s,INTERNAL:%s,CONTROLLER:%s" $protocol $protocol $protocol)
  "log.dirs" "/var/lib/kafka/data/log"
  "corelog.admin.listener" "0.0.0.0:9404"
  "default.replication.factor" $replicas
  "min.insync.replicas" $isr
  "offsets.topic.replication.factor" $replicas
  "share.coordinator.state.topic.replication.factor" $replicas
  "share.coordinator.state.topic.min.isr" $isr
  "transaction.state.log.replication.factor" $replicas
  "transaction.state.log.min.isr" $isr -}}
{{- if and (eq .Values.roles "separate") (.Values.balancer).enabled -}}
  {{- $_ := set $config "corelog.balancer.enable" true -}}
{{- end -}}
{{- if not (include "corelog.hasAdmin" .) -}}
  {{- $_ := set $config "corelog.admin.listener" "" -}}
{{- end -}}
{{- if include "corelog.hasMetrics" . -}}
  {{- $_ := set $config "corelog.metrics.listener" "0.0.0.0:9405" -}}
{{- end -}}
{{- if (.Values.metrics).tls -}}
  {{- $_ := required "metrics.tls needs tls.secretName" .Values.tls.secretName -}}
  {{- $_ := set $config "corelog.metrics.tls" "METRICS" -}}
{{- end -}}
{{- if .Values.tls.secretName -}}
  {{- $_ := set $config "ssl.truststore.type" "PEM" -}}
  {{- $_ := set $config "ssl.truststore.location" "/etc/kafka/secrets/ca.crt" -}}
  {{- $_ := set $config "ssl.keystore.type" "PEM" -}}
  {{- if .Values.tls.keyStore -}}
    {{- $_ := set $config "ssl.keystore.location" (printf "/etc/kafka/secrets/%s" .Values.tls.keyStore) -}}
  {{- else -}}
    {{- $_ := set $config "config.providers" "secret" -}}
    {{- $_ := set $config "config.providers.secret.class" "org.apache.kafka.common.config.provider.DirectoryConfigProvider" -}}
    {{- $_ := set $config "config.providers.secret.param.allowed.paths" "/etc/kafka/secrets" -}}
    {{- $_ := set $config "ssl.keystore.key" "${secret:/etc/kafka/secrets:tls.key}" -}}
    {{- $_ := set $config "ssl.keystore.certificate.chain" "${secret:/etc/kafka/secrets:tls.crt}" -}}
  {{- end -}}
  {{- if not .Values.scram.secretName -}}
    {{- $_ := set $config "listener.name.internal.ssl.client.auth" "required" -}}
    {{- $_ := set $config "listener.name.controller.ssl.client.auth" "required" -}}
  {{- end -}}
{{- end -}}
{{- if .Values.scram.secretName -}}
  {{- range list "sasl.enabled.mechanisms" "sasl.mechanism.inter.broker.protocol" "sasl.mechanism.controller.protocol" -}}
    {{- $_ := set $config . "SCRAM-SHA-512" -}}
  {{- end -}}
{{- end -}}
{{- range $key, $value := .Values.config -}}
  {{- if has $key (list "node.id" "process.roles" "listeners" "advertised.listeners") -}}
    {{- fail (printf "config: %s would have no effect, because the chart sets it for each pod" $key) -}}
  {{- end -}}
  {{- /* Helm reads numbers as floats, and would print a large one with an exponent. */ -}}
  {{- $_ := set $config $key (ternary (toJson $value) (toString $value) (kindIs "float64" $value)) -}}
{{- end -}}
{{- range $key, $value := $config }}
{{ $key }}={{ toString $value | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
{{- end -}}
{{- end -}}
