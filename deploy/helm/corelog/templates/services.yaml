# Readiness only paces restarts. Nodes must reach each other before they are ready, and a broker that waits for
# another's replicas serves clients all the same. So both services include pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "corelog.name" . }}-nodes
  labels: {{- include "corelog.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "corelog.selector" . | nindent 4 }}
  ports:
    {{- if include "corelog.hasAdmin" $ }}
    - {name: metrics, port: 9404}
    {{- end }}
    {{- if include "corelog.hasMetrics" $ }}
    - {name: metrics-only, port: 9405}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "corelog.name" . }}
  labels: {{- include "corelog.labels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector: {{- include "corelog.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ ternary "node" "broker" (eq .Values.roles "combined") }}
  ports:
    - {name: tcp-client, port: 9092}
