{{- /*
Two hooks around every upgrade and rollback. The first empties the brokers that leave, and Helm changes the StatefulSet only if
that succeeds. The second unregisters them once their pods have stopped. Both give back the brokers that an earlier hook began to
remove and that brokers.replicas has again.
*/ -}}
{{- $mode := toString (.Values.scaleDown).enabled }}
{{- if and (eq .Values.roles "separate") (ne $mode "false") (or (eq $mode "true") (.Values.balancer).enabled) }}
{{- $name := include "corelog.name" . }}
{{- $pool := printf "%s-broker" $name }}
{{- $domain := include "corelog.domain" . }}
{{- $replicas := int .Values.brokers.replicas }}
{{- /* -1 with `helm template`. A rollback runs the hooks as they were rendered for its target. */}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $pool | dig "spec" "replicas" -1 | int }}
{{- $shrinks := gt $installed $replicas }}
{{- $servers := list }}
{{- range until (min 3 $replicas | int) }}{{ $servers = append $servers (printf "%s-%d.%s:9091" $pool . $domain) }}{{ end }}
{{- range $phase, $job := dict "pre" "empty-brokers" "post" "unregister-brokers" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job }}
  labels: {{- include "corelog.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $phase }}-upgrade,{{ $phase }}-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    metadata:
      # Not the labels of the nodes, or the services would select this pod.
      labels:
        app.kubernetes.io/name: corelog-scale-down
        app.kubernetes.io/instance: {{ $.Release.Name | quote }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{ toJson $.Values.podSecurityContext }}
      imagePullSecrets: {{ toJson $.Values.image.pullSecrets }}
      nodeSelector: {{ toJson $.Values.brokers.nodeSelector }}
      tolerations: {{ toJson $.Values.brokers.tolerations }}
      containers:
        - name: corelog
          image: {{ printf "%s:%s" $.Values.image.repository ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command:
            - bash
            - -c
            - | {{- $.Files.Get "files/scale-down.sh" | trim | nindent 14 }}
            - scale-down
            {{- if eq $phase "pre" }}
            - --no-wait
            {{- end }}
            {{- range ($.Values.scaleDown).args }}
            - {{ quote . }}
            {{- end }}
          env:
            - {name: REPLICAS, value: {{ quote $replicas }}}
            - {name: SHRINKS, value: {{ quote $shrinks }}}
            - {name: POOL, value: {{ quote $pool }}}
            - {name: DOMAIN, value: {{ quote $domain }}}
            - {name: BOOTSTRAP, value: {{ join "," $servers | quote }}}
            - name: CLIENT_PROPERTIES
              value: |
                security.protocol={{ include "corelog.protocol" $ }}
                config.providers=env,secret
                config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
                config.providers.secret.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
                {{- range include "corelog.config" $ | splitList "\n" }}
                {{- if regexMatch "^ssl\\.(keystore|truststore|key|endpoint)\\." . }}
                {{ . }}
                {{- end }}
                {{- end }}
                {{- if $.Values.scram.secretName }}
                sasl.mechanism=SCRAM-SHA-512
                sasl.jaas.config=${env:JAAS}
            - name: NODE_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ quote $.Values.scram.secretName }}, key: node-password}}
                {{- end }}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      {{- with $.Values.tls.secretName }}
          volumeMounts:
            - {name: tls, mountPath: /etc/kafka/secrets, readOnly: true}
      volumes:
        - {name: tls, secret: {secretName: {{ quote . }}}}
      {{- end }}
{{- end }}
{{- end }}
