// What the programs share: topics, inputs spread over some seconds, what is committed in the end, and how a program says how it went.
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.function.IntFunction;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

final class Rig {
    static final int PARTITIONS = 6;
    static final long PATIENCE_MS = 120_000;
    static final List<Path> FOLDERS = new CopyOnWriteArrayList<>();
    /** In place of a count: the program goes on, slowly, until its standard input ends. */
    static final String ENDLESS = "endless";
    static String bootstrap;
    static volatile boolean isToldToEnd;
    static volatile int fed;

    static void awaitEnd() throws IOException {
        System.in.readAllBytes();
        isToldToEnd = true;
    }

    static Properties client() {
        Properties p = new Properties();
        p.put("bootstrap.servers", bootstrap);
        p.put("reconnect.backoff.max.ms", "500");
        p.putAll(ClientSecurity.settings());
        return p;
    }

    /** Makes the topics; from the line that this prints on, the node may die. */
    static void ready(String... topics) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((main, e) -> fail("it fell: " + e)); // other threads would go on for ever
        make(topics);
        System.out.println("ready");
        System.out.flush();
    }

    static void make(String... topics) throws Exception {
        try (Admin admin = Admin.create(client())) {
            admin.createTopics(Arrays.stream(topics).map(t -> new NewTopic(t, Optional.of(PARTITIONS), Optional.empty())).collect(Collectors.toList())).all().get();
        }
    }

    /** Writes the inputs, each once, spread over some seconds. */
    static Thread feed(int count, double seconds, IntFunction<ProducerRecord<String, String>> input) {
        Thread feeder = new Thread(() -> {
            long began = System.nanoTime();
            try (KafkaProducer<String, String> producer = new KafkaProducer<>(client(), new StringSerializer(), new StringSerializer())) {
                for (int i = 0; i < count && !isToldToEnd; fed = ++i) {
                    long ahead = (long) (seconds * 1e9 * i / count) - (System.nanoTime() - began);
                    if (ahead > 5_000_000) pause(ahead / 1_000_000);
                    producer.send(input.apply(i), (meta, e) -> { if (e != null) fail("an input was not taken: " + e); });
                }
            }
        });
        feeder.start();
        return feeder;
    }

    static KafkaConsumer<String, String> reader(String... topics) { return reader(client(), topics); }

    static KafkaConsumer<String, String> reader(Properties p, String... topics) {
        p.put("isolation.level", "read_committed");
        p.put("enable.auto.commit", "false");
        KafkaConsumer<String, String> consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer());
        List<TopicPartition> partitions = Arrays.stream(topics)
            .flatMap(t -> IntStream.range(0, partitionsOf(consumer, t)).mapToObj(n -> new TopicPartition(t, n))).collect(Collectors.toList());
        consumer.assign(partitions);
        consumer.seekToBeginning(partitions);
        return consumer;
    }

    /** Not every broker knows of a new topic at once. */
    static int partitionsOf(KafkaConsumer<String, String> consumer, String topic) {
        for (long patience = System.currentTimeMillis() + PATIENCE_MS; ; pause(50)) {
            int count = consumer.partitionsFor(topic).size();
            if (count > 0) return count;
            if (System.currentTimeMillis() > patience) fail("there is no topic " + topic);
        }
    }

    /** Reads what is committed until that many records were there; then for a second more, in which nothing may come. */
    static void read(int count, Consumer<ConsumerRecord<String, String>> each, String... topics) {
        int found = 0;
        long last = System.currentTimeMillis();
        try (KafkaConsumer<String, String> reader = reader(topics)) {
            while (found < count || System.currentTimeMillis() - last < 1000) {
                for (ConsumerRecord<String, String> r : reader.poll(Duration.ofMillis(200))) {
                    each.accept(r);
                    found++;
                    last = System.currentTimeMillis();
                }
                if (System.currentTimeMillis() - last > PATIENCE_MS) fail(found + " of " + count + " records came out");
            }
        }
        if (found > count) fail(found + " records came out, not " + count);
    }

    /** A folder that is gone when the program ends. */
    static Path folder(String word) throws IOException {
        Path folder = Files.createTempDirectory("corelog-" + word);
        FOLDERS.add(folder);
        return folder;
    }

    static void pause(long ms) {
        try { Thread.sleep(ms); } catch (InterruptedException e) { throw new IllegalStateException(e); }
    }

    /** What a program lives with, for whoever wants to know. */
    static void trace(Exception e) { if (System.getenv("TRACE") != null) e.printStackTrace(); }

    static void pass(String remark) { end(0, remark); }

    static void fail(String why) { end(1, why); }

    /** At once: threads that still run have nothing more to say. */
    static synchronized void end(int code, String line) {
        System.out.println(line.replace('\n', ' '));
        System.out.flush();
        for (Path folder : FOLDERS) {
            try (var files = Files.walk(folder)) {
                files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
            } catch (IOException | UncheckedIOException e) { // something still writes there
                System.err.println(e);
            }
        }
        Runtime.getRuntime().halt(code);
    }
}
