image:
  # Build deploy/Containerfile and push it to a registry of yours.
  repository: corelog
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# combined: one StatefulSet, configured by `controllers`, whose pods are brokers too.
# separate: one StatefulSet for `controllers` and one for `brokers`.
# It cannot change after the installation, and neither can controllers.replicas.
roles: combined

controllers:
  replicas: 3
  # Without limits.cpu, a broker has one shard for each CPU of requests.cpu.
  resources:
    requests: {cpu: "1", memory: 1Gi}
  storage: {size: 20Gi, className: ""}
  nodeSelector: {}
  tolerations: []
  # Replaces the default, which prefers one pod for each host.
  affinity: {}

brokers:
  replicas: 3
  resources:
    requests: {cpu: "2", memory: 2Gi}
  storage: {size: 100Gi, className: ""}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# With roles=separate: the automatic balancer, which fills the pods that a higher brokers.replicas adds.
balancer:
  enabled: false

# With roles=separate: hooks that empty the pods that a lower brokers.replicas removes.
scaleDown:
  # auto follows balancer.enabled.
  enabled: auto
  # More options of `corelog cluster decommission`, such as --throttle=100000000.
  args: []

# Defaults to a hash of the namespace, the release name and controllers.replicas.
clusterId: ""
clusterDomain: cluster.local

# Lines of server.properties, for all nodes. They replace the chart's own, except for ids, roles and listeners.
config: {}
# More variables for all nodes, as in a container's `env`.
env: []
podAnnotations: {}

tls:
  # A secret with tls.crt, tls.key and ca.crt. It turns TLS on for every listener.
  secretName: ""
  # An entry of that secret with both key and chain, such as cert-manager's tls-combined.pem. Unlike tls.key and tls.crt, it is
  # reloaded without a restart.
  keyStore: ""

scram:
  # A secret with node-password, and optionally client-users and client-passwords. It turns SCRAM-SHA-512 on for every listener.
  secretName: ""

# Port 9405: metrics and health checks, without the web console.
metrics:
  # auto: on, unless `config` or `env` has corelog.admin.* settings, whose protection this port would bypass.
  enabled: auto
  # HTTPS with the certificate of tls.secretName.
  tls: false
  # A secret whose entry `users` holds NAME:PASSWORD pairs, separated by commas. It does not protect port 9404.
  secretName: ""

# Port 9404: metrics, health checks and, for clients in the pod, the web console.
admin:
  # false closes it, and the probes use port 9405.
  enabled: true

# Add the sysctl net.ipv4.tcp_slow_start_after_idle=0 if the kubelet and Pod Security allow it (docs/deploy/sizing.md).
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

disruptionBudget: true
# How long a restarted pod must be ready before the next one restarts. A JVM caches a pod's old address for 30 s.
# Some Kubernetes versions ignore it with podManagementPolicy: Parallel, and wait for readiness only.
minReadySeconds: 30
terminationGracePeriodSeconds: 330
