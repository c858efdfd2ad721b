{{- $name := include "corelog.name" . -}}
{{- $probePort := ternary "metrics-only" "metrics" (empty (include "corelog.hasAdmin" .)) -}}
{{- $host := printf "$(POD_NAME).%s" (include "corelog.domain" .) -}}
{{- /* With another number of voters, old volumes reject the cluster id instead of following a leader with an empty log. */ -}}
{{- $hash := printf "%s/%s/%d" .Release.Namespace .Release.Name (int .Values.controllers.replicas) | sha256sum | trunc 21 -}}
{{- range $suffix, $pool := include "corelog.pools" . | fromYaml }}
{{- $values := get $.Values $pool.values }}
{{- $isBroker := contains "broker" $pool.roles }}
{{- $isController := contains "controller" $pool.roles }}
{{- $selector := printf "%s\napp.kubernetes.io/component: %s" (include "corelog.selector" $) $suffix }}
{{- $resources := $values.resources | default dict }}
{{- $listeners := list }}
{{- if $isBroker }}{{ $listeners = list "CLIENT://HOST:9092" "INTERNAL://HOST:9091" }}{{ end }}
{{- if $isController }}{{ $listeners = append $listeners "CONTROLLER://HOST:9093" }}{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-{{ $suffix }}
  labels: {{- include "corelog.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $values.replicas }}
  # No controller is ready before a majority runs. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: {{ $.Values.minReadySeconds }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- $selector | nindent 8 }}
      annotations:
        checksum/config: {{ include "corelog.config" $ | sha256sum | quote }}
        {{- with $.Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ $.Values.terminationGracePeriodSeconds }}
      securityContext: {{ toJson $.Values.podSecurityContext }}
      imagePullSecrets: {{ toJson $.Values.image.pullSecrets }}
      nodeSelector: {{ toJson $values.nodeSelector }}
      tolerations: {{ toJson $values.tolerations }}
      {{- if $values.affinity }}
      affinity: {{ toJson $values.affinity }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- $selector | nindent 20 }}
      {{- end }}
      containers:
        - name: corelog
          image: {{ printf "%s:%s" $.Values.image.repository ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [corelog, start, --from-env, /mnt/shared/config/server.properties]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: CLUSTER_ID, value: {{ $.Values.clusterId | default (printf "%sA" $hash) | quote }}}
            - {name: KAFKA_NODE_ID, value: "{{ $pool.idPrefix }}$(POD_INDEX)"}
            - {name: KAFKA_PROCESS_ROLES, value: {{ quote $pool.roles }}}
            - {name: KAFKA_LISTENERS, value: {{ join "," $listeners | replace "HOST" "" | quote }}}
            - {name: KAFKA_ADVERTISED_LISTENERS, value: {{ join "," $listeners | replace "HOST" $host | quote }}}
            {{- if hasKey $.Values.config "corelog.shards" }}
            {{- else if not $isBroker }}
            - {name: KAFKA_CORELOG_SHARDS, value: "1"}
            {{- else if and ($resources.requests).cpu (not ($resources.limits).cpu) }}
            - name: KAFKA_CORELOG_SHARDS
              valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: "1"}}
            {{- end }}
            {{- with $secret := $.Values.scram.secretName }}
            {{- range list "INTER_BROKER" "CONTROLLER" }}
            - {name: KAFKA_{{ . }}_USER, value: node}
            - name: KAFKA_{{ . }}_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: node-password}}
            {{- end }}
            {{- if $isController }}
            - name: KAFKA_CLIENT_USERS
              valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: client-users, optional: true}}
            - name: KAFKA_CLIENT_PASSWORDS
              valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: client-passwords, optional: true}}
            {{- end }}
            {{- end }}
            {{- with ($.Values.metrics).secretName }}
            - name: KAFKA_CORELOG_METRICS_USERS
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: users}}
            {{- end }}
            {{- with $.Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- if $isBroker }}
            - {name: tcp-client, containerPort: 9092}
            - {name: tcp-internal, containerPort: 9091}
            {{- end }}
            {{- if $isController }}
            - {name: tcp-controller, containerPort: 9093}
            {{- end }}
            {{- if include "corelog.hasAdmin" $ }}
            - {name: metrics, containerPort: 9404}
            {{- end }}
            {{- if include "corelog.hasMetrics" $ }}
            - {name: metrics-only, containerPort: 9405}
            {{- end }}
          # An hour for log recovery.
          startupProbe:
            httpGet: {path: /live, port: {{ $probePort }}}
            periodSeconds: 2
            timeoutSeconds: 15
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /live, port: {{ $probePort }}}
            timeoutSeconds: 15
          # A restarted broker is ready once no partition is under-replicated, and only then does the next one restart.
          readinessProbe:
            httpGet: {path: {{ ternary "/ready?replicated" "/ready" $isBroker | quote }}, port: {{ $probePort }}}
            periodSeconds: 2
            timeoutSeconds: 15
          resources: {{ toJson $resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: config, mountPath: /mnt/shared/config, readOnly: true}
            {{- if $.Values.tls.secretName }}
            - {name: tls, mountPath: /etc/kafka/secrets, readOnly: true}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        {{- with $.Values.tls.secretName }}
        - {name: tls, secret: {secretName: {{ quote . }}}}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ quote $values.storage.size }}}}
        {{- with $values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
{{- if $.Values.disruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-{{ $suffix }}
  labels: {{- include "corelog.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
{{- end }}
