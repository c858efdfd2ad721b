// Producers with transactions, and readers of what is committed, which tell everything they do and see; see README.md.
import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringSerializer;

public class History {
    static String topic = "history";
    static final int WRITERS = 16, READERS = 2;
    static boolean isLight;
    static String[] racks = {};
    static int transactions, pauseMs;
    static volatile boolean isOver;
    static final AtomicInteger begun = new AtomicInteger(), failed = new AtomicInteger(), restarted = new AtomicInteger();

    /** An event: told before what is asked is sent, or after the answer has come. */
    static synchronized void tell(String event) { System.out.println(event); }

    static class Writer extends Thread {
        final int number;
        final Random random;
        long next;
        KafkaProducer<String, String> producer;

        Writer(int number) { this.number = number; this.random = new Random(number); start(); }

        void open() {
            Properties p = Rig.client();
            p.put("transactional.id", topic + "-" + number);
            p.put("linger.ms", "0");
            producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer());
            persist(producer::initTransactions);
        }

        @Override public void run() {
            open();
            for (int nth = 0; nth < transactions && !Rig.isToldToEnd; nth++) {
                Rig.pause(pauseMs);
                begun.incrementAndGet();
                try {
                    transact(number << 20 | nth);
                } catch (KafkaException e) { // it could not even abort: its successor puts an end to what is open
                    tellError("restart", e);
                    restarted.incrementAndGet();
                    producer.close(Duration.ZERO);
                    open();
                }
            }
            producer.close();
        }

        void transact(int transaction) {
            producer.beginTransaction();
            try {
                for (int left = 1 + random.nextInt(4); left > 0; left--) write(transaction);
                if (random.nextInt(4) > 0) {
                    end(transaction, "commit", producer::commitTransaction);
                    return;
                }
            } catch (KafkaException e) { // it can only be aborted
                failed.incrementAndGet();
                tellError("failure", e);
            }
            end(transaction, "abort", producer::abortTransaction);
        }

        /** One line with the time, the producer's identity, the coordinator that it last used, and the exception with its causes. */
        void tellError(String kind, KafkaException e) {
            Rig.trace(e);
            Object manager = field(producer, "transactionManager");
            StringBuilder line = new StringBuilder("error " + System.currentTimeMillis() + " " + kind + " transactional.id=" + topic + "-" + number
                + " producer=" + field(manager, "producerIdAndEpoch") + " coordinator=" + field(manager, "transactionCoordinator"));
            for (Throwable cause = e; cause != null; cause = cause.getCause()) line.append(cause == e ? ": " : "; caused by ").append(cause);
            tell(line.toString().replace('\n', ' '));
        }

        /** No public method of the producer tells these. */
        static Object field(Object of, String name) {
            try {
                var field = of.getClass().getDeclaredField(name);
                field.setAccessible(true);
                return field.get(of);
            } catch (ReflectiveOperationException e) {
                return "unknown";
            }
        }

        void write(int transaction) {
            long value = (long) number << 32 | next++;
            int partition = random.nextInt(Rig.PARTITIONS);
            tell("write " + value + " " + partition + " " + number + " " + transaction);
            var record = new ProducerRecord<String, String>(topic, partition, null, "" + value);
            if (isLight) record.headers().add("padding", new byte[4096]); // a write to a full disk fails only when it needs a new block
            producer.send(record, (meta, e) -> {
                if (e == null) tell("written " + value + " " + meta.offset());
            });
        }

        static void end(int transaction, String decision, Runnable ask) {
            tell("end " + transaction + " " + decision);
            persist(ask);
            tell("ended " + transaction + " " + decision);
        }

        /** Nobody knows what became of it until it has gone through. */
        static void persist(Runnable ask) {
            while (true) {
                try {
                    ask.run();
                    return;
                } catch (TimeoutException e) { // the node is away
                }
            }
        }
    }

    static void tell(String who, ConsumerRecords<String, String> records) {
        for (TopicPartition p : records.partitions())
            tell(who + " " + p.partition() + records.records(p).stream().map(r -> " " + r.offset() + ":" + r.value()).collect(Collectors.joining()));
    }

    static Thread reader(int number) {
        Thread reader = new Thread(() -> {
            Properties p = Rig.client();
            if (racks.length > 0) p.put("client.rack", racks[number]);
            try (KafkaConsumer<String, String> consumer = Rig.reader(p, topic)) {
                boolean needsFollower = racks.length > 0;
                // An error from a leader in its rack would refresh the metadata, and so take the consumer off a stalled follower too.
                if (needsFollower) consumer.assign(consumer.partitionsFor(topic).stream().filter(it -> !racks[number].equals(it.leader().rack()))
                    .map(it -> new TopicPartition(topic, it.partition())).collect(Collectors.toList()));
                while (!isOver) {
                    tell("read " + number, consumer.poll(Duration.ofMillis(100)));
                    needsFollower = needsFollower && consumer.metrics().values().stream()
                        .noneMatch(m -> m.metricName().name().equals("preferred-read-replica") && ((Number) m.metricValue()).intValue() >= 0);
                }
                if (needsFollower) Rig.fail("the reader in " + racks[number] + " has never read from a follower");
            }
        });
        reader.start();
        return reader;
    }

    /** Tells all that is committed; no transaction is open any more, so that there is nothing behind it. */
    static void drain() throws Exception {
        long patience = System.currentTimeMillis() + Rig.PATIENCE_MS;
        try (KafkaConsumer<String, String> consumer = Rig.reader(topic); Admin admin = Admin.create(Rig.client())) {
            var ends = admin.listOffsets(consumer.assignment().stream().collect(Collectors.toMap(p -> p, p -> OffsetSpec.latest()))).all().get();
            for (var end : ends.entrySet()) {
                while (consumer.position(end.getKey()) < end.getValue().offset()) {
                    tell("drained", consumer.poll(Duration.ofMillis(200)));
                    if (System.currentTimeMillis() > patience) Rig.fail("a transaction hangs in " + end.getKey());
                }
            }
        }
    }

    public static void main(String[] a) throws Exception {
        Rig.bootstrap = a[0];
        boolean isEndless = a[1].equals(Rig.ENDLESS);
        transactions = isEndless ? 1 << 20 : Integer.parseInt(a[1]) / WRITERS;
        pauseMs = isEndless ? 200 : 0;
        isLight = a.length > 2;
        if (isLight) topic = a[2];
        if (isLight) racks = Arrays.copyOfRange(a, 3, a.length);
        Rig.ready(topic);
        var readers = IntStream.range(0, isLight ? Math.max(1, racks.length) : READERS).mapToObj(History::reader).collect(Collectors.toList());
        var writers = IntStream.range(0, isLight ? 1 : isEndless ? 4 : WRITERS).mapToObj(Writer::new).collect(Collectors.toList());
        if (isEndless) Rig.awaitEnd();
        for (Thread writer : writers) writer.join();
        isOver = true;
        for (Thread reader : readers) reader.join();
        drain();
        Rig.pass(begun + " transactions, " + failed + " failed, " + restarted + " restarts");
    }
}
