// Reads one JSON request a line, performs it with Kafka's clients, and prints the result. The rules are in operator.py.

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.server.config.*;

public class Clients {
    static final ObjectMapper JSON = new ObjectMapper();
    static final String TOPIC = "orders";
    static final Map<Map<String, Object>, Admin> ADMINS = new HashMap<>();
    static Load load;

    public static void main(String[] args) throws Exception {
        for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
            var response = new HashMap<String, Object>();
            try {
                response.put("result", handle(JSON.readTree(lines.nextLine())));
            } catch (ExecutionException | KafkaException error) {
                response.put("error", error.toString());
            }
            System.out.println(JSON.writeValueAsString(response));
        }
        System.exit(0);
    }

    static Object handle(JsonNode request) throws Exception {
        Map<String, Object> client = JSON.convertValue(request.get("client"), new TypeReference<>() {});
        switch (request.get("operation").asText()) {
            case "model": return model();
            case "start_load": load = new Load(client); return null;
            case "acknowledged": return load.acknowledged.get();
            case "stop_load": return load.stop();
            case "consume": return consume(client);
            case "disconnect":
                ADMINS.values().forEach(admin -> admin.close(Duration.ZERO));
                ADMINS.clear();
                return null;
            default: return administer(ADMINS.computeIfAbsent(client, Admin::create), request);
        }
    }

    static Object administer(Admin admin, JsonNode request) throws Exception {
        var node = new ConfigResource(ConfigResource.Type.BROKER, request.path("node").asText());
        return switch (request.get("operation").asText()) {
            case "configs" -> describe(admin, node).entries().stream()
                .map(it -> List.of(it.name(), String.valueOf(it.value()), it.isDefault())).toList();
            case "log_level" -> describe(admin, new ConfigResource(ConfigResource.Type.BROKER_LOGGER, node.name()))
                .get(request.get("logger").asText()).value();
            case "alter" -> admin.incrementalAlterConfigs(Map.of(node, changes(request.get("values")))).all().get();
            case "quorum" -> quorum(admin.describeMetadataQuorum().quorumInfo().get());
            case "partitions" -> partitions(admin);
            case "brokers" -> admin.describeCluster(new DescribeClusterOptions().includeFencedBrokers(true)).nodes().get().stream()
                .map(it -> Map.of("id", it.id(), "rack", String.valueOf(it.rack()), "fenced", it.isFenced())).toList();
            case "cluster_id" -> admin.describeCluster().clusterId().get();
            case "metadata_version" -> org.apache.kafka.server.common.MetadataVersion.fromFeatureLevel(
                admin.describeFeatures().featureMetadata().get().finalizedFeatures().get("metadata.version").maxVersionLevel()).version();
            case "unregister" -> admin.unregisterBroker(request.get("node").asInt()).all().get();
            case "create_topic" -> admin.createTopics(List.of(
                new NewTopic(request.get("topic").asText(), 6, request.get("replicas").shortValue()))).all().get();
            case "reassign" -> admin.alterPartitionReassignments(Map.of(
                new TopicPartition(request.get("topic").asText(), request.get("index").asInt()),
                Optional.of(new NewPartitionReassignment(JSON.convertValue(request.get("replicas"), new TypeReference<>() {}))))).all().get();
            case "allow" -> admin.createAcls(List.of(new AclBinding(
                new ResourcePattern(ResourceType.TOPIC, TOPIC, PatternType.LITERAL),
                new AccessControlEntry(request.get("principal").asText(), "*", AclOperation.ALL, AclPermissionType.ALLOW)))).all().get();
            case "set_password" -> admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(
                request.get("user").asText(), new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096),
                request.get("password").asText()))).all().get();
            default -> throw new IllegalArgumentException(request.get("operation").asText());
        };
    }

    /** The type and the update mode of Kafka's public keys, from which the operator's model is generated too. */
    static Object model() {
        var modes = DynamicBrokerConfig.dynamicConfigUpdateModes();
        var model = new HashMap<String, Object>();
        AbstractKafkaConfig.CONFIG_DEF.configKeys().forEach((name, key) -> {
            if (!key.internalConfig) model.put(name, Map.of("type", key.type, "scope", modes.getOrDefault(name, "read-only")));
        });
        return model;
    }

    static Config describe(Admin admin, ConfigResource resource) throws Exception {
        return admin.describeConfigs(List.of(resource)).all().get().get(resource);
    }

    static Collection<AlterConfigOp> changes(JsonNode values) {
        return values.properties().stream().map(it -> new AlterConfigOp(new ConfigEntry(it.getKey(), it.getValue().textValue()),
            it.getValue().isNull() ? AlterConfigOp.OpType.DELETE : AlterConfigOp.OpType.SET)).toList();
    }

    static Object quorum(QuorumInfo info) {
        var times = info.voters().stream().map(it -> List.of(it.replicaId(), it.lastCaughtUpTimestamp().orElse(-1))).toList();
        return Map.of("leader", info.leaderId(), "caught_up_ms", times);
    }

    static Object partitions(Admin admin) throws Exception {
        var names = admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
        var partitions = new ArrayList<Object>();
        for (var topic : admin.describeTopics(names).allTopicNames().get().values()) {
            var minIsr = describe(admin, new ConfigResource(ConfigResource.Type.TOPIC, topic.name())).get("min.insync.replicas");
            for (var it : topic.partitions()) {
                partitions.add(Map.of("topic", topic.name(), "index", it.partition(), "min_isr", Integer.parseInt(minIsr.value()),
                    "replicas", it.replicas().stream().map(Node::id).toList(), "isr", it.isr().stream().map(Node::id).toList()));
            }
        }
        return partitions;
    }

    /** The values of each partition, up to its end. */
    static Object consume(Map<String, Object> client) {
        try (var consumer = new KafkaConsumer<>(client, new IntegerDeserializer(), new IntegerDeserializer())) {
            var partitions = consumer.partitionsFor(TOPIC).stream().map(it -> new TopicPartition(TOPIC, it.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            var ends = consumer.endOffsets(partitions);
            var values = new HashMap<Integer, List<Integer>>();
            while (partitions.stream().anyMatch(it -> consumer.position(it) < ends.get(it))) {
                var records = consumer.poll(Duration.ofMinutes(2));
                if (records.isEmpty()) throw new KafkaException("no records before the end offsets " + ends);
                records.forEach(it -> values.computeIfAbsent(it.partition(), index -> new ArrayList<>()).add(it.value()));
            }
            return values.values();
        }
    }

    /** An idempotent producer with acks=all that sends 0, 1, 2 and so on, about a hundred a second. */
    static class Load {
        final AtomicInteger sent = new AtomicInteger(), acknowledged = new AtomicInteger();
        final Set<String> errors = ConcurrentHashMap.newKeySet();
        final ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();
        final KafkaProducer<Integer, Integer> producer;

        Load(Map<String, Object> client) {
            client.put("linger.ms", 200);
            producer = new KafkaProducer<>(client, new IntegerSerializer(), new IntegerSerializer());
            timer.scheduleWithFixedDelay(this::send, 0, 10, TimeUnit.MILLISECONDS);
        }

        void send() {
            int value = sent.getAndIncrement();
            producer.send(new ProducerRecord<>(TOPIC, value, value), (metadata, error) -> {
                if (error == null) acknowledged.incrementAndGet();
                else errors.add(error.toString());
            });
        }

        Object stop() throws InterruptedException {
            timer.shutdown();
            timer.awaitTermination(2, TimeUnit.MINUTES);
            producer.close();
            return Map.of("sent", sent.get(), "errors", errors);
        }
    }
}
