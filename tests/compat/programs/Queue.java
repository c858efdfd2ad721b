// A share group of two workers: every job is delivered, and none again after its acceptance was confirmed; see README.md.
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Queue {
    static final String TOPIC = "jobs", GROUP = "workers";
    static final int RELEASE_EVERY = 13, JOBS_PER_SECOND = 20;
    static final Set<Integer> accepted = ConcurrentHashMap.newKeySet();
    /** The delivery count at which the broker confirmed a job's acceptance. */
    static final Map<Integer, Short> confirmed = new ConcurrentHashMap<>();
    static final Map<Integer, Long> offsets = new ConcurrentHashMap<>();
    static final AtomicInteger deliveries = new AtomicInteger();
    static volatile boolean isOver;

    static int job(ConsumerRecord<String, String> r) { return Integer.parseInt(r.value()); }
    static short delivery(ConsumerRecord<String, String> r) { return r.deliveryCount().orElseThrow(); }
    static boolean isReleased(ConsumerRecord<String, String> r) { return job(r) % RELEASE_EVERY == 0 && delivery(r) == 1; }

    static void work() {
        Properties p = Rig.client();
        p.put("group.id", GROUP);
        p.put("share.acknowledgement.mode", "explicit");
        while (!isOver) {
            try (var consumer = new KafkaShareConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(TOPIC));
                while (!isOver) step(consumer);
            } catch (KafkaException e) {
                System.out.println("error " + System.currentTimeMillis() + " restart of a worker: " + e);
            }
        }
    }

    static void step(KafkaShareConsumer<String, String> consumer) {
        ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(500));
        if (records.isEmpty()) return;
        for (var r : records) {
            deliveries.incrementAndGet();
            if (offsets.computeIfAbsent(job(r), job -> r.offset()) != r.offset()) Rig.fail("job " + job(r) + " is stored twice");
            // An earlier delivery may reach its worker late, after its lock has expired.
            if (delivery(r) > confirmed.getOrDefault(job(r), Short.MAX_VALUE)) Rig.fail("job " + job(r) + " is delivered after its acceptance");
            consumer.acknowledge(r, isReleased(r) ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
            if (!isReleased(r)) accepted.add(job(r));
        }
        consumer.commitSync(Duration.ofSeconds(30)).forEach((partition, error) -> {
            if (error.isPresent()) return;
            for (var r : records.records(partition.topicPartition())) if (!isReleased(r)) confirmed.put(job(r), delivery(r));
            System.out.println("progress");
        });
        Rig.pause(200);
    }

    public static void main(String[] a) throws Exception {
        Rig.bootstrap = a[0];
        Rig.ready(TOPIC);
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> Rig.fail("a worker failed: " + e));
        Thread feeder = Rig.feed(Integer.MAX_VALUE, Integer.MAX_VALUE / JOBS_PER_SECOND, i -> new ProducerRecord<>(TOPIC, "key" + i, "" + i));
        List<Thread> workers = List.of(new Thread(Queue::work), new Thread(Queue::work));
        workers.forEach(Thread::start);
        Rig.awaitEnd();
        feeder.join();
        for (long deadline = System.currentTimeMillis() + Rig.PATIENCE_MS; accepted.size() < Rig.fed; Rig.pause(100)) {
            if (System.currentTimeMillis() > deadline) Rig.fail(accepted.size() + " of " + Rig.fed + " jobs were accepted");
        }
        isOver = true;
        for (Thread worker : workers) worker.join();
        Rig.pass(Rig.fed + " jobs, " + deliveries + " deliveries");
    }
}
