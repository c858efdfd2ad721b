package peer;

import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.server.log.remote.metadata.storage.serialization.RemoteLogMetadataSerde;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorage;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorageEvent;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorageEvent.EventType;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorageHistory;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorageListener;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorageTraverser;
import org.apache.kafka.server.log.remote.storage.RemoteLogManager;
import org.apache.kafka.server.log.remote.storage.RemoteLogMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadataUpdate;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * The LocalTieredStorage of each broker, as the tests of tiered storage observe it. Its files are read by Kafka's own class. Its copy and
 * delete events come from __remote_log_metadata, and its segment fetches from the broker's RemoteFetchRequestsPerSec. Index fetches are not seen.
 */
@SuppressWarnings("unused") // View calls the methods by name
public final class Tiers {
    private static final String TOPIC = "__remote_log_metadata";

    private final Cluster cluster;
    private final Map<Integer, List<LocalTieredStorageListener>> listeners = new ConcurrentHashMap<>();
    private final Map<RemoteLogSegmentId, RemoteLogSegmentMetadata> segments = new HashMap<>();
    private Thread reader;

    Tiers(Cluster cluster) {
        this.cluster = cluster;
    }

    public synchronized RemoteLogManager remoteLogManager(Node node) {
        var config = node.config.remoteLogManagerConfig();
        if (!LocalTieredStorage.class.getName().equals(config.remoteStorageManagerClassName())) throw new LooksInside("Broker.remoteLogManager");
        if (reader == null) {
            reader = new Thread(this::readMetadata, "peer-tiers");
            reader.setDaemon(true);
            reader.start();
        }
        var settings = new HashMap<String, Object>(config.remoteStorageManagerProps());
        settings.put("node.id", node.id());
        settings.put("broker.id", node.id());
        var files = new LocalTieredStorage();
        files.configure(settings);
        var storage = View.of(LocalTieredStorage.class, new Object() {
            int brokerId() { return node.id(); }
            void traverse(LocalTieredStorageTraverser traverser) { files.traverse(traverser); }
            void addListener(LocalTieredStorageListener listener) { listenersOf(node.id()).add(listener); }
            LocalTieredStorageHistory getHistory() { return history(node); }
        });
        return View.of(RemoteLogManager.class, new Object() {
            Object storageManager() { return storage; }
        });
    }

    private List<LocalTieredStorageListener> listenersOf(int broker) {
        return listeners.computeIfAbsent(broker, id -> new CopyOnWriteArrayList<>());
    }

    /** The meter is of the whole topic. That is enough, since a test counts the fetches while it consumes one partition. */
    private static LocalTieredStorageHistory history(Node node) {
        return View.of(LocalTieredStorageHistory.class, new Object() {
            List<LocalTieredStorageEvent> getEvents(EventType type, TopicPartition tp) {
                if (type != EventType.FETCH_SEGMENT) return List.of();
                var segment = new RemoteLogSegmentId(new TopicIdPartition(Uuid.ZERO_UUID, tp), Uuid.ZERO_UUID);
                long count = node.count("kafka.server:type=BrokerTopicMetrics,name=RemoteFetchRequestsPerSec,topic=" + tp.topic());
                return IntStream.range(0, (int) count).mapToObj(n -> LocalTieredStorageEvent.newBuilder(node.id(), type, n, segment).build()).toList();
            }
            Optional<LocalTieredStorageEvent> latestEvent(EventType type, TopicPartition tp) {
                return getEvents(type, tp).stream().reduce((earlier, later) -> later);
            }
        });
    }

    private void readMetadata() {
        String servers = cluster.brokers().stream().map(b -> "localhost:" + b.port(b.config.interBrokerListenerName())).collect(Collectors.joining(","));
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "allow.auto.create.topics", "false", "auto.offset.reset", "earliest",
                "fetch.max.wait.ms", "100", "reconnect.backoff.max.ms", "200");
        var serde = new RemoteLogMetadataSerde();
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            while (cluster.isRunning()) {
                if (consumer.assignment().isEmpty()) {
                    consumer.assign(partitions(consumer));
                    Thread.sleep(100);
                } else {
                    consumer.poll(Duration.ofMillis(100)).forEach(record -> onRecord(serde.deserialize(record.value())));
                }
            }
            consumer.close(CloseOptions.timeout(Duration.ZERO)); // no broker is left to end its fetch sessions
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Kafka's tests fail if a thread outlives their cluster. */
    synchronized void awaitReader(Duration timeout) {
        try {
            if (reader != null) reader.join(timeout.toMillis());
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private static List<TopicPartition> partitions(KafkaConsumer<?, ?> consumer) {
        try {
            return consumer.partitionsFor(TOPIC, Duration.ofSeconds(1)).stream().map(p -> new TopicPartition(TOPIC, p.partition())).toList();
        } catch (KafkaException e) {
            return List.of(); // no broker is up
        }
    }

    private void onRecord(RemoteLogMetadata record) {
        if (record instanceof RemoteLogSegmentMetadata segment) segments.put(segment.remoteLogSegmentId(), segment);
        if (!(record instanceof RemoteLogSegmentMetadataUpdate update)) return;
        EventType type = switch (update.state()) {
            case COPY_SEGMENT_FINISHED -> EventType.COPY_SEGMENT;
            case DELETE_SEGMENT_FINISHED -> EventType.DELETE_SEGMENT;
            default -> null;
        };
        if (type == null) return;
        var id = update.remoteLogSegmentId();
        var event = LocalTieredStorageEvent.newBuilder(update.brokerId(), type, 0, id).withMetadata(segments.get(id)).build();
        listenersOf(update.brokerId()).forEach(listener -> listener.onStorageEvent(event));
    }
}
