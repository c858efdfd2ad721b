"""The fields of a Kafka resource, and the files and variables that Strimzi 1.2 derives from them for a pod."""

from dataclasses import dataclass, field

from .kubernetes import ACCOUNT_DIR, ISSUER

CLUSTER = "events"
CLUSTER_ID = "-u1cWk0sQ7mZ3yJb8HtVxA"  # A leading hyphen must not be taken for an option.
BROKER, CONTROLLER, COMBINED = "broker", "controller", "broker,controller"
ALLOWLIST = "prometheus.metrics.reporter.allowlist"
PROVIDERS = "org.apache.kafka.common.config.provider"
SECRET_PROVIDER = "io.strimzi.kafka.KubernetesSecretConfigProvider"
AUDIENCE = "strimzi.io"
OAUTH = "org.apache.kafka.common.security.oauthbearer"
LEVELS = {"kafka": "INFO", "org.apache.kafka": "INFO", "kafka.request.logger": "WARN", "kafka.network.RequestChannel$": "WARN",
          "org.apache.kafka.controller": "INFO", "kafka.log.LogCleaner": "INFO", "state.change.logger": "INFO",
          "kafka.authorizer.logger": "INFO"}


@dataclass
class Spec:
    roles: dict  # By node id.
    volumes: tuple = ("data",)
    metadata_volume: int = 0
    has_racks: bool = False
    has_cruise_control: bool = False
    has_token_login: bool = False  # Service accounts in place of client certificates, as proposed for Strimzi 1.3.
    image: str = "corelog"  # Or kafka.
    metrics: str = ""  # metricsConfig.type
    allowlist: str = "kafka_server_brokertopicmetrics.*,kafka_log_log_size,kafka_controller_kafkacontroller.*"
    authorizer: str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    cordoned: tuple = ()
    config: dict = field(default_factory=dict)
    loggers: dict = field(default_factory=dict)


def properties(values):
    return "".join(f"{key}={value}\n" for key, value in values.items())


class Node:
    def __init__(self, spec, namespace, node_id):
        self.spec, self.namespace, self.id, self.roles = spec, namespace, node_id, spec.roles[node_id]
        self.is_broker, self.is_controller = BROKER in self.roles, CONTROLLER in self.roles
        self.name = f"{CLUSTER}-{self.roles.replace(',', '-')}-{node_id}"
        self.dns_name = f"{self.name}.{CLUSTER}-kafka-brokers.{namespace}.svc"
        self.rack = f"zone-{node_id % 3}"
        self.account = f"system:serviceaccount:{namespace}:{CLUSTER}-kafka"

    def env(self):
        return {"KAFKA_CLUSTER_NAME": CLUSTER, "KAFKA_HEAP_OPTS": "-Xms128M", "STRIMZI_KAFKA_GC_LOG_ENABLED": "false",
                "KAFKA_JMX_EXPORTER_ENABLED": str(self.spec.metrics == "jmxPrometheusExporter").lower()}

    def config_map(self):
        files = {"server.config": properties(self.config()), "log4j2.properties": properties(self.logging()),
                 "cluster.id": CLUSTER_ID, "metadata.version": "4.3-IV0"}
        if self.spec.metrics == "jmxPrometheusExporter":
            files["metrics-config.json"] = '{"lowercaseOutputName":true}'
        if self.spec.has_token_login:
            files["agent.config"] = properties({
                "namespace": self.namespace, "sslKeyStoreSecretName": self.name, "tokenIssuer": ISSUER, "tokenAudience": AUDIENCE,
                "tokenJwksUri": f"{ISSUER}/openid/v1/jwks", "tokenJwksCaPath": f"{ACCOUNT_DIR}/ca.crt", "tokenAllowedUsers": self.account})
        return files

    def logging(self):
        values = {"appender.console.type": "Console", "appender.console.name": "STDOUT", "monitorInterval": 30,
                  "appender.console.layout.type": "PatternLayout", "appender.console.layout.pattern": "%d %p %m%n",
                  "rootLogger.level": "INFO", "rootLogger.appenderRef.console.ref": "STDOUT"}
        for index, (name, level) in enumerate((LEVELS | self.spec.loggers).items()):
            values |= {f"logger.l{index}.name": name, f"logger.l{index}.level": level}
        return values

    def config(self):
        spec = self.spec
        nodes = [Node(spec, self.namespace, it) for it in spec.roles]
        dirs = [f"/var/lib/kafka/{volume}/kafka-log{self.id}" for volume in spec.volumes]
        values = {
            "node.id": self.id, "process.roles": self.roles, "controller.listener.names": "CONTROLPLANE-9090",
            "controller.quorum.voters": ",".join(f"{it.id}@{it.dns_name}:9090" for it in nodes if it.is_controller),
            "log.dirs": ",".join(dirs), "metadata.log.dir": dirs[spec.metadata_volume],
            "authorizer.class.name": spec.authorizer,
            "super.users": f"User:CN={CLUSTER}-kafka,O=io.strimzi;User:CN=cluster-operator,O=io.strimzi",
            "min.insync.replicas": 1,
        }
        if spec.has_racks and self.is_broker:
            values["broker.rack"] = "${strimzidir:/opt/kafka/init:rack.id}"
        if self.id in spec.cordoned:
            values["cordoned.log.dirs"] = "*"
        values |= self.listeners() | self.providers() | self.reporters() | spec.config
        if spec.has_cruise_control and self.is_broker:
            values |= self.cruise_control(values.get("metric.reporters"))
        return {key: str(value) for key, value in values.items()}

    def listeners(self):
        protocols = {"CONTROLPLANE-9090": "SSL"}
        values = {"sasl.enabled.mechanisms": "", "ssl.endpoint.identification.algorithm": "HTTPS"}
        values |= self.tls("controlplane-9090", "cluster-ca.crt")
        if self.is_broker:
            protocols |= {"REPLICATION-9091": "SSL", "SCRAM-9092": "SASL_PLAINTEXT", "TLS-9093": "SSL"}
            values |= self.tls("replication-9091", "cluster-ca.crt") | self.tls("tls-9093", "clients-ca.crt") | {
                "inter.broker.listener.name": "REPLICATION-9091",
                "listener.name.scram-9092.sasl.enabled.mechanisms": "SCRAM-SHA-512",
                "listener.name.scram-9092.scram-sha-512.sasl.jaas.config":
                    "org.apache.kafka.common.security.scram.ScramLoginModule required ;",
            }
        for name in ["CONTROLPLANE-9090", "REPLICATION-9091"]:
            if self.spec.has_token_login and name in protocols:
                protocols[name] = "SASL_SSL"
                values |= self.token_login(name.lower())
        names = [it for it in protocols if self.is_controller or it != "CONTROLPLANE-9090"]
        return values | {
            "listener.security.protocol.map": ",".join(f"{name}:{protocol}" for name, protocol in protocols.items()),
            "listeners": ",".join(f"{it}://0.0.0.0:{it[-4:]}" for it in names),
            "advertised.listeners": ",".join(f"{it}://{self.dns_name}:{it[-4:]}" for it in names),
        }

    def token_login(self, listener):
        options = {"check.access.token.type": "false", "custom.claim.check": f"@.aud anyof ['{AUDIENCE}']", "username.claim": "sub",
                   "valid.issuer.uri": ISSUER, "jwks.endpoint.uri": f"{ISSUER}/openid/v1/jwks", "jwks.refresh.seconds": 300,
                   "ssl.truststore.location": f"{ACCOUNT_DIR}/ca.crt", "ssl.truststore.type": "PEM", "include.accept.header": "false",
                   "server.bearer.token.location": f"{ACCOUNT_DIR}/token", "access.token.location": f"/var/run/secrets/{AUDIENCE}/token"}
        entry = " ".join(f'oauth.{key}="{value}"' for key, value in options.items())
        values = {"ssl.client.auth": "none", "sasl.enabled.mechanisms": "OAUTHBEARER", "oauthbearer.sasl.mechanism": "OAUTHBEARER",
                  "oauthbearer.sasl.server.callback.handler.class": "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler",
                  "oauthbearer.sasl.login.callback.handler.class": "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler",
                  "oauthbearer.sasl.jaas.config": f"{OAUTH}.OAuthBearerLoginModule required {entry};"}
        return {f"listener.name.{listener}.{key}": value for key, value in values.items()} | {
            "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER", "sasl.mechanism.controller.protocol": "OAUTHBEARER",
            "super.users": f"User:{self.account}"}

    def tls(self, listener, trusted):
        return self.stores(f"listener.name.{listener}", trusted) | {f"listener.name.{listener}.ssl.client.auth": "required"}

    def stores(self, prefix, trusted):
        values = {"keystore.type": "PEM", "truststore.type": "PEM",
                  "keystore.key": self.secret(self.name, f"{self.name}.key"),
                  "keystore.certificate.chain": self.secret(self.name, f"{self.name}.crt"),
                  "truststore.certificates": self.secret(f"{CLUSTER}-trustbundle", trusted)}
        return {f"{prefix}.ssl.{key}": value for key, value in values.items()}

    def secret(self, name, key):
        return f"${{strimzisecrets:{self.namespace}/{name}:{key}}}"

    def providers(self):
        values = {"strimzienv.class": f"{PROVIDERS}.EnvVarConfigProvider", "strimzienv.param.allowlist.pattern": ".*",
                  "strimzisecrets.class": SECRET_PROVIDER}
        if self.is_broker:
            values |= {"strimzifile.class": f"{PROVIDERS}.FileConfigProvider", "strimzifile.param.allowed.paths": "/opt/kafka",
                       "strimzidir.class": f"{PROVIDERS}.DirectoryConfigProvider", "strimzidir.param.allowed.paths": "/opt/kafka"}
        names = [key.removesuffix(".class") for key in values if key.endswith(".class")]
        return {"config.providers": ",".join(names)} | {f"config.providers.{key}": value for key, value in values.items()}

    def cruise_control(self, other_reporter):
        values = self.stores("reporter", "cluster-ca.crt") | {
            "topic": "strimzi.cruisecontrol.metrics", "topic.auto.create": "true", "topic.num.partitions": 1,
            "topic.replication.factor": 3, "topic.min.insync.replicas": 1, "reporter.bootstrap.servers": f"{CLUSTER}-kafka-brokers:9091",
            "reporter.security.protocol": "SSL", "reporter.ssl.endpoint.identification.algorithm": "HTTPS"}
        reporters = filter(None, ["com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter", other_reporter])
        return {"metric.reporters": ",".join(reporters)} | {f"cruise.control.metrics.{key}": value for key, value in values.items()}

    def reporters(self):
        if self.spec.metrics == "jmxPrometheusExporter":
            return {"metric.reporters": "org.apache.kafka.common.metrics.JmxReporter"}
        if self.spec.metrics == "strimziMetricsReporter":
            return {"metric.reporters": "io.strimzi.kafka.metrics.prometheus.ServerKafkaMetricsReporter",
                    "kafka.metrics.reporters": "io.strimzi.kafka.metrics.prometheus.ServerYammerMetricsReporter",
                    "prometheus.metrics.reporter.listener.enable": "true", "prometheus.metrics.reporter.listener": "http://:9404",
                    ALLOWLIST: self.spec.allowlist}
        return {}
