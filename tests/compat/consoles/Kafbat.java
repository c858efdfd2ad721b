// The calls of kafbat UI, page by page, and all that is answered; see README.md.
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

@SuppressWarnings({"deprecation", "removal"})
public final class Kafbat {
    static final String TOPIC = "orders";
    static final long TIME = 1_700_000_000_000L;
    static final List<TopicPartition> PARTITIONS = IntStream.range(0, 3).mapToObj(n -> new TopicPartition(TOPIC, n)).toList();
    static final TopicPartition FIRST = PARTITIONS.get(0);
    static final ConfigResource BROKER = new ConfigResource(ConfigResource.Type.BROKER, "1");
    static final ConfigResource ORDERS = new ConfigResource(ConfigResource.Type.TOPIC, TOPIC);
    static String bootstrap;
    static Admin admin;

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        admin = Admin.create(client());
        cluster();
        topics();
        messages();
        groups();
        brokers();
        access();
        changes();
        admin.close();
    }

    static void cluster() throws Exception {
        var cluster = admin.describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true));
        show("describeCluster", () -> Map.of("id", cluster.clusterId(), "controller", cluster.controller(), "nodes", cluster.nodes(),
                "operations", cluster.authorizedOperations()));
        var features = admin.describeFeatures().featureMetadata().get();
        show("describeFeatures: finalized", features::finalizedFeatures);
        show("describeFeatures: supported", features::supportedFeatures);
        show("the metadata quorum", () -> admin.describeMetadataQuorum().quorumInfo().thenApply(q -> Map.of("leader", q.leaderId(),
                "epoch", q.leaderEpoch(), "voters", q.voters().stream().map(v -> v.replicaId()).toList(), "observers", q.observers(), "nodes", q.nodes())));
        show("describeConfigs of the broker", () -> each(configs(BROKER, false), Kafbat::entry));
        show("listConsumerGroups before the first", () -> admin.listConsumerGroups().all());
    }

    static void topics() throws Exception {
        var orders = new NewTopic(TOPIC, Optional.of(3), Optional.empty()).configs(Map.of("retention.ms", "-1", "segment.bytes", "2097152"));
        show("createTopics", () -> admin.createTopics(List.of(orders, new NewTopic("wide", 1, (short) 3), new NewTopic("no name", 1, (short) 1),
                new NewTopic("odd", 1, (short) 1).configs(Map.of("cleanup.policy", "never")))).values());
        show("createTopics again", () -> admin.createTopics(List.of(orders)).all());
        until(() -> admin.listTopics().names().get().contains(TOPIC));
        show("describeTopics", () -> admin.describeTopics(List.of(TOPIC, "absent")).topicNameValues());
        show("describeConfigs of a topic", () -> each(configs(ORDERS, true), Kafbat::entry));
        show("describeConfigs of no topic", () -> configs(new ConfigResource(ConfigResource.Type.TOPIC, "absent"), true));
    }

    static void messages() throws Exception {
        try (var producer = new KafkaProducer<>(client(), new StringSerializer(), new StringSerializer())) {
            for (int n = 0; n < 6; n++) {
                var record = new ProducerRecord<>(TOPIC, n % 2, TIME + n, "key" + n, n == 5 ? null : "value" + n);
                record.headers().add("from", new byte[] {(byte) n});
                show("send", () -> producer.send(record).get());
            }
        }
        offsets("earliest", OffsetSpec.earliest());
        offsets("latest", OffsetSpec.latest());
        offsets("by time", OffsetSpec.forTimestamp(TIME + 3));
        show("describeProducers", () -> each(admin.describeProducers(PARTITIONS).all().get(), state -> state.activeProducers().toString()
                .replaceAll("producerId=\\d+", "producerId=N")));
        try (var browser = consumer("allow.auto.create.topics", "false")) {
            show("partitionsFor", () -> new HashSet<>(browser.partitionsFor(TOPIC)));
            show("beginningOffsets", () -> browser.beginningOffsets(PARTITIONS));
            show("endOffsets", () -> browser.endOffsets(PARTITIONS));
            show("offsetsForTimes", () -> browser.offsetsForTimes(forAll(TIME + 5)));
            browser.assign(PARTITIONS);
            browser.seek(FIRST, 1);
            show("poll", () -> poll(browser, 5));
        }
    }

    static void groups() throws Exception {
        for (String group : List.of("classic", "consumer")) {
            try (var member = consumer("group.id", group, "group.protocol", group)) {
                member.subscribe(List.of(TOPIC));
                poll(member, 6);
                member.commitSync(Map.of(FIRST, new OffsetAndMetadata(2, "note")));
                until(() -> describe(group).groupState() == GroupState.STABLE);
                group(group + " with a member", group);
            }
            until(() -> describe(group).groupState() == GroupState.EMPTY);
            group(group + " without members", group);
        }
        group("never heard of", "absent");
    }

    /** The page of a group, and each of its buttons. */
    static void group(String title, String id) throws Exception {
        show(title + ": listConsumerGroups", () -> new HashSet<>(admin.listConsumerGroups().all().get()));
        show(title + ": its description", () -> Pattern.compile("(?<=topicPartitions=)[^)]+").matcher(describe(id).toString())
                .replaceAll(found -> text(Set.of(found.group().split(",")))).replaceAll("memberId=[^,]+", "memberId=ID"));
        show(title + ": alterConsumerGroupOffsets", () -> admin.alterConsumerGroupOffsets(id, Map.of(PARTITIONS.get(1), new OffsetAndMetadata(1))).all());
        for (var asked : Arrays.asList(null, PARTITIONS)) {
            var spec = new ListConsumerGroupOffsetsSpec().topicPartitions(asked);
            show(title + ": listConsumerGroupOffsets", () -> admin.listConsumerGroupOffsets(Map.of(id, spec, "other", spec)).all());
        }
        show(title + ": deleteConsumerGroupOffsets", () -> admin.deleteConsumerGroupOffsets(id, Set.of(FIRST)).all());
        show(title + ": deleteConsumerGroups", () -> admin.deleteConsumerGroups(List.of(id, "other")).deletedGroups());
    }

    static void brokers() throws Exception {
        show("listTopics", () -> admin.listTopics(new ListTopicsOptions().listInternal(true)).namesToListings());
        var dirs = admin.describeLogDirs(List.of(1)).allDescriptions().get().get(1);
        show("describeLogDirs", () -> each(dirs, dir -> Arrays.asList(dir.error(), dir.totalBytes().orElse(0) > 0, dir.usableBytes().orElse(0) > 0,
                dir.replicaInfos().keySet(), PARTITIONS.stream().map(dir.replicaInfos()::get).toList())));
        for (String dir : List.of(dirs.keySet().iterator().next(), "/nowhere")) {
            show("alterReplicaLogDirs to " + dir, () -> admin.alterReplicaLogDirs(Map.of(new TopicPartitionReplica(TOPIC, 0, 1), dir)).all());
        }
        alter(BROKER, "log.dirs", "/nowhere");
        alter(BROKER, "message.max.bytes", "many");
        alter(BROKER, "message.max.bytes", "2000000");
        until(() -> configs(BROKER, false).get("message.max.bytes").value().equals("2000000"));
        show("the broker's config then", () -> entry(configs(BROKER, true).get("message.max.bytes")));
    }

    static void access() throws Exception {
        var acl = new AclBinding(new ResourcePattern(ResourceType.TOPIC, TOPIC, PatternType.LITERAL),
                new AccessControlEntry("User:ada", "*", AclOperation.READ, AclPermissionType.ALLOW));
        show("describeAcls", () -> admin.describeAcls(AclBindingFilter.ANY).values());
        show("createAcls", () -> admin.createAcls(List.of(acl)).all());
        show("deleteAcls", () -> admin.deleteAcls(List.of(acl.toFilter())).all());
        var entity = new ClientQuotaEntity(Map.of("user", "ada", "client-id", "app"));
        for (String key : List.of("connection_creation_rate", "producer_byte_rate")) {
            var change = new ClientQuotaAlteration(entity, List.of(new ClientQuotaAlteration.Op(key, 1000.0)));
            show("alterClientQuotas " + key, () -> admin.alterClientQuotas(List.of(change)).all());
        }
        until(() -> !admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get().isEmpty());
        var ada = List.of(ClientQuotaFilterComponent.ofEntity("user", "ada"));
        for (var filter : List.of(ClientQuotaFilter.all(), ClientQuotaFilter.contains(ada), ClientQuotaFilter.containsOnly(ada))) {
            show("describeClientQuotas", () -> admin.describeClientQuotas(filter).entities());
        }
    }

    static void changes() throws Exception {
        alter(ORDERS, "min.insync.replicas", "0");
        alter(ORDERS, "segment.bytes", null);
        alter(ORDERS, "compression.type", "zstd");
        until(() -> configs(ORDERS, false).get("compression.type").value().equals("zstd"));
        var configs = configs(ORDERS, true);
        configs.values().removeIf(ConfigEntry::isDefault);
        show("the topic's configs then", () -> each(configs, Kafbat::entry));
        for (int count : List.of(2, 4)) show("createPartitions " + count, () -> admin.createPartitions(Map.of(TOPIC, NewPartitions.increaseTo(count))).all());
        for (var to : List.of(List.of(1), List.of(1, 2))) {
            show("alterPartitionReassignments " + to, () -> admin.alterPartitionReassignments(Map.of(FIRST, Optional.of(new NewPartitionReassignment(to)))).all());
        }
        show("deleteRecords", () -> each(admin.deleteRecords(forAll(RecordsToDelete.beforeOffset(3))).lowWatermarks(), f -> f.thenApply(d -> d.lowWatermark())));
        offsets("earliest then", OffsetSpec.earliest());
        show("deleteTopics", () -> admin.deleteTopics(List.of(TOPIC, "absent")).topicNameValues());
    }

    static void alter(ConfigResource of, String key, String value) throws Exception {
        var op = new AlterConfigOp(new ConfigEntry(key, value), value == null ? AlterConfigOp.OpType.DELETE : AlterConfigOp.OpType.SET);
        show("incrementalAlterConfigs " + key + "=" + value, () -> admin.incrementalAlterConfigs(Map.of(of, List.of(op))).all());
    }

    static void offsets(String title, OffsetSpec spec) throws Exception {
        show("listOffsets " + title, () -> admin.listOffsets(forAll(spec)).all());
    }

    static Map<String, ConfigEntry> configs(ConfigResource of, boolean inFull) throws Exception {
        var options = new DescribeConfigsOptions().includeSynonyms(inFull).includeDocumentation(inFull);
        return admin.describeConfigs(List.of(of), options).all().get().get(of).entries().stream().collect(Collectors.toMap(ConfigEntry::name, e -> e));
    }

    static String entry(ConfigEntry e) {
        return e.value() + " " + e.type() + " " + e.source() + (e.isReadOnly() ? " read-only" : "") + (e.isSensitive() ? " sensitive" : "")
                + (e.documentation() == null || e.documentation().isEmpty() ? "" : " documented") + (e.synonyms().isEmpty() ? "" : " " + e.synonyms());
    }

    static ConsumerGroupDescription describe(String group) throws Exception {
        return admin.describeConsumerGroups(List.of(group)).all().get().get(group);
    }

    static Map<String, Object> poll(Consumer<String, String> consumer, int count) throws Exception {
        var records = new HashMap<String, Object>();
        until(() -> {
            consumer.poll(Duration.ofMillis(100)).forEach(record -> records.put(record.key(), record));
            return records.size() >= count;
        });
        return records;
    }

    static Consumer<String, String> consumer(String... settings) {
        var all = client();
        all.putAll(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", "false", "fetch.max.wait.ms", "50"));
        for (int n = 0; n < settings.length; n += 2) all.put(settings[n], settings[n + 1]);
        return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
    }

    static Map<String, Object> client() {
        return new HashMap<>(Map.of("bootstrap.servers", bootstrap, "client.id", "kafbat-ui"));
    }

    static <V> Map<TopicPartition, V> forAll(V value) {
        return PARTITIONS.stream().collect(Collectors.toMap(p -> p, p -> value));
    }

    static <K, V> Map<K, Object> each(Map<K, V> map, Function<V, Object> shown) {
        return map.entrySet().stream().collect(Collectors.toMap(Map.Entry::getKey, e -> shown.apply(e.getValue())));
    }

    /** A broker hears of a change a little after the controller has answered. */
    static void until(Callable<Boolean> holds) throws Exception {
        for (long end = System.nanoTime() + 120_000_000_000L; !holds.call(); Thread.sleep(20)) {
            if (System.nanoTime() > end) throw new IllegalStateException("waited in vain");
        }
    }

    /** Prints what a call gives or throws, a map with a line for each key. */
    static void show(String title, Callable<Object> call) throws Exception {
        Object answer = outcome(call);
        System.out.println(title);
        for (String line : answer instanceof Map<?, ?> map ? lines(map) : List.of(text(answer))) System.out.println("  " + line);
    }

    static Object outcome(Callable<Object> call) {
        try {
            Object value = call.call();
            return value instanceof KafkaFuture<?> future ? Objects.requireNonNullElse(future.get(), "done") : value;
        } catch (ExecutionException e) {
            return e.getCause().getClass().getSimpleName().replace("Exception", "") + ": " + e.getCause().getMessage();
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }

    static List<String> lines(Map<?, ?> map) {
        return map.entrySet().stream().map(e -> e.getKey() + ": " + text(e.getValue())).sorted().toList();
    }

    static String text(Object given) {
        Object value = outcome(() -> given);
        if (value instanceof Map<?, ?> map) return lines(map).toString();
        if (value instanceof Set<?> set) return set.stream().map(Kafbat::text).sorted().toList().toString();
        return String.valueOf(value instanceof List<?> list ? list.stream().map(Kafbat::text).toList() : value);
    }
}
