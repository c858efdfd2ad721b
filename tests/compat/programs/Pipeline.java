// Consume, transform, produce, with a topic for what cannot be read: each input in exactly one output topic, once; see README.md.
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Pipeline {
    static final String RAW = "telemetry.raw", AGGREGATED = "telemetry.aggregated", PILLS = "telemetry.poison-pills", GROUP = "pipeline";
    static final int PILL_EVERY = 97;
    static String protocol;
    static int count;
    static volatile boolean isOver;
    static final AtomicInteger committed = new AtomicInteger(), aborted = new AtomicInteger(), restarted = new AtomicInteger();

    static boolean isPill(int i) { return i % PILL_EVERY == 0; }
    static String input(int i) { return (isPill(i) ? "pill " : "reading ") + i; }

    /** The program that people run: it goes on for ever, and only being fenced ends it. */
    static class Processor extends Thread {
        final String id;
        volatile boolean isFenced;

        Processor(String id) { this.id = id; start(); }

        KafkaProducer<String, String> producer() {
            Properties p = Rig.client();
            p.put("enable.idempotence", "true");
            p.put("acks", "all");
            p.put("max.in.flight.requests.per.connection", "5");
            p.put("transactional.id", id);
            return new KafkaProducer<>(p, new StringSerializer(), new StringSerializer());
        }

        KafkaConsumer<String, String> consumer() {
            Properties p = Rig.client();
            p.put("isolation.level", "read_committed");
            p.put("enable.auto.commit", "false");
            p.put("auto.offset.reset", "earliest");
            p.put("max.poll.records", "50"); // many transactions, so that kills meet them
            p.put("group.id", GROUP);
            p.put("group.protocol", protocol);
            if (protocol.equals("classic")) p.put("session.timeout.ms", "6000");
            return new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer());
        }

        @Override public void run() {
            while (!isOver) {
                try (KafkaConsumer<String, String> consumer = consumer(); KafkaProducer<String, String> producer = producer()) {
                    producer.initTransactions();
                    consumer.subscribe(List.of(RAW));
                    while (!isOver) step(consumer, producer);
                } catch (ProducerFencedException e) {
                    isFenced = true;
                    return;
                } catch (KafkaException e) { // it could not even abort: whoever supervises the program starts it again
                    Rig.trace(e);
                    restarted.incrementAndGet();
                }
            }
        }

        void step(KafkaConsumer<String, String> consumer, KafkaProducer<String, String> producer) {
            ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(100));
            if (records.isEmpty()) return;
            try {
                producer.beginTransaction();
                Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
                for (ConsumerRecord<String, String> r : records) {
                    if (r.value().startsWith("pill")) producer.send(new ProducerRecord<>(PILLS, r.key(), r.value()));
                    else producer.send(new ProducerRecord<>(AGGREGATED, r.key(), r.value().toUpperCase()));
                    offsets.put(new TopicPartition(r.topic(), r.partition()), new OffsetAndMetadata(r.offset() + 1));
                }
                producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                commit(producer);
                committed.incrementAndGet();
            } catch (ProducerFencedException e) {
                throw e;
            } catch (KafkaException e) {
                Rig.trace(e);
                aborted.incrementAndGet();
                producer.abortTransaction();
                // What was polled is polled again.
                Map<TopicPartition, OffsetAndMetadata> last = consumer.committed(consumer.assignment());
                for (TopicPartition p : consumer.assignment()) {
                    if (last.get(p) != null) consumer.seek(p, last.get(p).offset());
                    else consumer.seekToBeginning(List.of(p));
                }
            }
        }

        static void commit(KafkaProducer<String, String> producer) {
            while (true) {
                try {
                    producer.commitTransaction();
                    return;
                } catch (TimeoutException e) { // nobody knows whether it is committed until this has gone through
                    if (isOver) throw e;
                }
            }
        }
    }

    /** What the group has committed is the end of the input. */
    static void checkOffsets() throws Exception {
        try (Admin admin = Admin.create(Rig.client())) {
            Map<TopicPartition, OffsetAndMetadata> offsets = admin.listConsumerGroupOffsets(GROUP).partitionsToOffsetAndMetadata().get();
            List<TopicPartition> inputs = IntStream.range(0, Rig.PARTITIONS).mapToObj(p -> new TopicPartition(RAW, p)).collect(Collectors.toList());
            var ends = admin.listOffsets(inputs.stream().collect(Collectors.toMap(p -> p, p -> OffsetSpec.latest()))).all().get();
            for (TopicPartition p : inputs) {
                long end = ends.get(p).offset(), at = offsets.get(p) == null ? 0 : offsets.get(p).offset();
                if (at != end) Rig.fail(p + " ends at " + end + ", committed is " + at);
            }
        }
    }

    /** Reads the outputs, the first time while they are made. */
    static void checkOutputs(Runnable atAThird) {
        String[] where = new String[count];
        int[] found = {0};
        Rig.read(count, r -> {
            int i = Integer.parseInt(r.value().substring(r.value().indexOf(' ') + 1));
            String here = r.topic() + "-" + r.partition() + "@" + r.offset();
            if (where[i] != null) Rig.fail("input " + i + " is at " + where[i] + " and at " + here);
            String wanted = isPill(i) ? input(i) : input(i).toUpperCase();
            if (!r.value().equals(wanted) || r.topic().equals(PILLS) != isPill(i)) Rig.fail("input " + i + " came out as " + r.value() + " at " + here);
            where[i] = here;
            if (++found[0] == count / 3) atAThird.run();
        }, AGGREGATED, PILLS);
    }

    public static void main(String[] a) throws Exception {
        boolean isEndless = a[2].equals(Rig.ENDLESS);
        Rig.bootstrap = a[0]; protocol = a[1]; count = isEndless ? Integer.MAX_VALUE : Integer.parseInt(a[2]);
        Rig.ready(RAW, AGGREGATED, PILLS);
        Thread feeder = Rig.feed(count, isEndless ? count / 20.0 : Double.parseDouble(a[3]), i -> new ProducerRecord<>(RAW, "key" + i % 1000, input(i)));
        List<Processor> processors = new ArrayList<>(List.of(new Processor("processor-0"), new Processor("processor-1")));
        if (isEndless) {
            Rig.awaitEnd();
            feeder.join();
            count = Rig.fed;
            checkOutputs(() -> { });
        } else {
            checkOutputs(() -> processors.add(new Processor("processor-0"))); // fences the first of that name
        }
        feeder.join();
        isOver = true;
        for (Processor p : processors) p.join();
        checkOutputs(() -> { });
        checkOffsets();
        long fenced = processors.stream().filter(p -> p.isFenced).count();
        String counts = count + " inputs, " + committed + " commits, " + aborted + " aborts, " + restarted + " restarts";
        if (fenced == (isEndless ? 0 : 1)) Rig.pass(counts);
        else Rig.fail(fenced + " processors were fenced; " + counts);
    }
}
