# Loads a cluster with `corelog bench` from several pods at once, and merges their results. See docs/run/bench.md.
# Set the image, BOOTSTRAP and WORKLOAD. To change the number of pods, change completions, parallelism and PODS.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: corelog-bench
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: corelog-bench
spec:
  completionMode: Indexed
  completions: 3
  parallelism: 3
  # A pod that ran again would run alone.
  backoffLimit: 0
  activeDeadlineSeconds: 7200
  template:
    metadata:
      labels:
        app.kubernetes.io/name: corelog-bench
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: corelog-bench
      containers:
        - name: bench
          image: corelog
          imagePullPolicy: IfNotPresent
          env:
            - name: BOOTSTRAP
              value: kafka:9092
            - name: WORKLOAD
              value: steady
            - name: PODS
              value: "3"
            - name: JOB_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['batch.kubernetes.io/controller-uid']
          workingDir: /results
          command: [sh, -c]
          args:
            - |
              mkdir -p "$JOB_UID" && cd "$JOB_UID" || exit 1
              # As process 1 the shell ignores SIGTERM. Passed on, it lets the run delete its topics.
              trap '[ -z "$pid" ] || kill "$pid"; wait; exit 143' TERM
              wait_for_all() {
                touch "$1.$JOB_COMPLETION_INDEX"
                until [ "$(find . -name "$1.*" | wc -l)" -ge "$PODS" ]; do sleep 1; done
              }
              # The pods start together, 30 seconds after the last one is running.
              wait_for_all ready
              last=$(stat -c %Y ready.* | sort -n | tail -n 1)
              [ ! -f /config/client.properties ] || set -- --command-config /config/client.properties
              corelog bench "$WORKLOAD" --bootstrap-server "$BOOTSTRAP" --start-at "$((last + 30))" \
                --output "pod-$JOB_COMPLETION_INDEX" "$@" &
              pid=$!
              wait "$pid"
              # A run without a result fails the Job at once. Any other outcome is in the merged result.
              [ -f "pod-$JOB_COMPLETION_INDEX.json" ] || exit 1
              pid=
              wait_for_all finished
              [ "$JOB_COMPLETION_INDEX" != 0 ] || exec corelog bench merge pod-*.json --output merged
          # No CPU limit: throttling would show as latency.
          resources:
            requests:
              cpu: "2"
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: results
              mountPath: /results
            - name: config
              mountPath: /config
              readOnly: true
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: corelog-bench
        # Optional: client.properties, the stores that it names, and a workload file.
        - name: config
          secret:
            secretName: corelog-bench
            optional: true
