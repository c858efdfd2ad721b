package peer;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.internals.Topic;
import org.apache.kafka.storage.internals.checkpoint.OffsetCheckpointFile;
import org.apache.kafka.storage.internals.log.LogCleaner;
import org.apache.kafka.storage.internals.log.LogFileUtils;
import org.apache.kafka.storage.internals.log.LogSegment;

import java.io.File;
import java.util.Arrays;
import java.util.List;
import java.util.Map;

/** Rolls the offsets topic and waits for its compaction, as the tests of coordinator failover do inside the broker. */
final class Cleaner {
    /** Only an append rolls a segment, so a group of the harness commits an offset while `segment.ms` is 1. */
    static LogSegment roll(Node node, TopicPartition tp, File dir, long end) throws Exception {
        if (!tp.topic().equals(Topic.GROUP_METADATA_TOPIC_NAME)) throw new LooksInside("UnifiedLog.roll");
        try (var admin = Admin.create(Map.of("bootstrap.servers", "localhost:" + node.port(node.config.interBrokerListenerName())))) {
            alterSegmentMs(admin, AlterConfigOp.OpType.SET);
            while (Arrays.stream(dir.list()).noneMatch(name -> name.endsWith(".log") && LogFileUtils.offsetFromFileName(name) >= end)) {
                Thread.sleep(100);
                admin.alterConsumerGroupOffsets("harness", Map.of(tp, new OffsetAndMetadata(0))).all().get();
            }
            alterSegmentMs(admin, AlterConfigOp.OpType.DELETE);
        }
        return View.of(LogSegment.class);
    }

    private static void alterSegmentMs(Admin admin, AlterConfigOp.OpType type) throws Exception {
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, Topic.GROUP_METADATA_TOPIC_NAME);
        admin.incrementalAlterConfigs(Map.of(topic, List.of(new AlterConfigOp(new ConfigEntry("segment.ms", "1"), type)))).all().get();
    }

    static LogCleaner view(Node node) {
        return View.of(LogCleaner.class, new Object() {
            @SuppressWarnings("unused") // View calls it by name
            boolean awaitCleaned(TopicPartition tp, long offset, long waitMs) throws Exception {
                for (long end = System.nanoTime() + waitMs * 1_000_000; System.nanoTime() < end; Thread.sleep(100)) {
                    for (String dir : node.config.logDirs()) {
                        var file = new File(dir, "cleaner-offset-checkpoint");
                        if (file.exists() && new OffsetCheckpointFile(file, null).read().getOrDefault(tp, -1L) >= offset) return true;
                    }
                }
                return false;
            }
        });
    }
}
