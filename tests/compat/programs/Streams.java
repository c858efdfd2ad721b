// Kafka Streams with exactly_once_v2: a word count and a join of two tables, whose state is restored from changelogs half-way; see README.md.
import java.lang.ProcessBuilder.Redirect;
import java.lang.management.ManagementFactory;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.KeyValueStore;

public class Streams {
    static final String LINES = "lines", NAMES = "names", COUNTS = "counts", JOINED = "joined";
    static final int WORDS = 50, PER_LINE = 3;
    static int count;

    /** Line i says who it is of, and three words. */
    static String[] words(int i) { return new String[] {"w" + i % WORDS, "w" + i * 7 % WORDS, "w" + i * 13 % 11}; }
    static String user(int i) { return "user" + i % 20; }
    /** So many lines bring one new name, of the user of the last. */
    static final int PER_NAME = 7;

    static KafkaStreams start(String protocol) throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        var lines = builder.<String, String>stream(LINES);
        lines.flatMapValues(line -> Arrays.asList(line.split(" "))).groupBy((user, word) -> word)
            .count(Materialized.<String, Long, KeyValueStore<Bytes, byte[]>>as("words")).toStream().mapValues(n -> n.toString()).to(COUNTS);
        KTable<String, Long> perUser = lines.groupByKey().count(Materialized.as("users"));
        perUser.join(builder.<String, String>table(NAMES), (n, name) -> name + " " + n).toStream().to(JOINED);
        Properties p = Rig.client();
        p.put(StreamsConfig.APPLICATION_ID_CONFIG, "streams");
        p.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        p.put(StreamsConfig.STATE_DIR_CONFIG, Rig.folder("streams").toString()); // a new one each time: all state comes from the changelogs
        p.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        p.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        p.put(StreamsConfig.NUM_STREAM_THREADS_CONFIG, "2");
        p.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, "0"); // each count comes out
        p.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, protocol);
        if (protocol.equals("classic")) p.put(StreamsConfig.consumerPrefix(ConsumerConfig.SESSION_TIMEOUT_MS_CONFIG), "6000");
        p.put(ConsumerConfig.AUTO_OFFSET_RESET_CONFIG, "earliest");
        KafkaStreams streams = new KafkaStreams(builder.build(), p);
        streams.setUncaughtExceptionHandler(e -> StreamThreadExceptionResponse.REPLACE_THREAD);
        streams.start();
        return streams;
    }

    /** Another instance, in a JVM of its own so that it can be killed. */
    static Process startOther(String protocol) throws Exception {
        var command = new ArrayList<String>();
        command.add(ProcessHandle.current().info().command().orElseThrow());
        command.addAll(ManagementFactory.getRuntimeMXBean().getInputArguments());
        command.addAll(List.of("-cp", System.getProperty("java.class.path"), "Streams", Rig.bootstrap, protocol));
        return new ProcessBuilder(command).redirectOutput(Redirect.DISCARD).redirectError(Redirect.INHERIT).start();
    }

    /** Waits until so many processes have active tasks: killing an instance without any would show nothing. */
    static void awaitActiveProcesses(int wanted) throws Exception {
        long end = System.currentTimeMillis() + Rig.PATIENCE_MS;
        try (Admin admin = Admin.create(Rig.client())) {
            while (true) {
                try {
                    var group = admin.describeStreamsGroups(List.of("streams")).all().get().get("streams");
                    var active = group.members().stream().filter(m -> !m.assignment().activeTasks().isEmpty());
                    if (active.map(m -> m.processId()).distinct().count() >= wanted) return;
                } catch (ExecutionException e) {
                    System.err.println("describing the group failed; retrying: " + e.getCause());
                }
                if (System.currentTimeMillis() > end) Rig.fail("fewer than " + wanted + " processes have active tasks");
                Rig.pause(200);
            }
        }
    }

    public static void main(String[] a) throws Exception {
        Rig.bootstrap = a[0];
        String protocol = a[1];
        if (a.length == 2) { // a second instance, which ends with its parent at the latest
            start(protocol);
            System.in.read();
            Runtime.getRuntime().halt(0);
        }
        count = Integer.parseInt(a[2]);
        double seconds = Double.parseDouble(a[3]);
        Map<String, Integer> counts = new HashMap<>(), perUser = new HashMap<>(), found = new HashMap<>();
        Map<String, String> names = new HashMap<>(), joined = new HashMap<>();
        for (int i = 0; i < count; i++) { // the same as a batch
            for (String word : words(i)) counts.merge(word, 1, Integer::sum);
            perUser.merge(user(i), 1, Integer::sum);
            if (i % PER_NAME == 0) names.put(user(i), "name" + i);
        }
        Rig.ready(LINES, NAMES, COUNTS, JOINED);
        Thread lines = Rig.feed(count, seconds, i -> new ProducerRecord<>(LINES, user(i), String.join(" ", words(i))));
        Thread renamed = Rig.feed((count + PER_NAME - 1) / PER_NAME, seconds, i -> new ProducerRecord<>(NAMES, user(i * PER_NAME), "name" + i * PER_NAME));
        KafkaStreams streams = start(protocol);
        int killed = 0;
        for (int half = 0; half < 2; half++) {
            Process other = protocol.equals("streams") ? startOther(protocol) : null;
            if (other != null || half == 0) Rig.pause((long) (seconds * 500));
            if (other != null) {
                awaitActiveProcesses(2);
                other.destroyForcibly().waitFor();
                killed++;
            }
            if (half == 0) {
                streams.close();
                streams = start(protocol);
            }
        }
        lines.join();
        renamed.join();
        // Each word is counted up by one, without a step left out or taken twice.
        Rig.read(count * PER_LINE, r -> {
            int n = found.merge(r.key(), 1, Integer::sum);
            if (Integer.parseInt(r.value()) != n) Rig.fail(r.key() + " is counted to " + r.value() + ", not " + n);
        }, COUNTS);
        if (!found.equals(counts)) Rig.fail("the words are " + found + ", not " + counts);
        long end = System.currentTimeMillis() + Rig.PATIENCE_MS;
        Map<String, String> wanted = new HashMap<>();
        names.forEach((user, name) -> wanted.put(user, name + " " + perUser.get(user)));
        try (var reader = Rig.reader(JOINED)) {
            while (!joined.equals(wanted)) {
                reader.poll(java.time.Duration.ofMillis(200)).forEach(r -> joined.put(r.key(), r.value()));
                if (System.currentTimeMillis() > end) Rig.fail("the join is " + joined + ", not " + wanted);
            }
        }
        Rig.pass(count + " lines, " + counts.size() + " words, " + joined.size() + " users" + (killed > 0 ? ", " + killed + " instances killed" : ""));
    }
}
