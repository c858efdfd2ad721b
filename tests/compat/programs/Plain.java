// Java's default producer, which is idempotent. It prints its history until standard input ends; see README.md.
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

public final class Plain {
    static final String TOPIC = "default";
    static final int PAUSE_MS = 120;

    public static void main(String[] arguments) throws Exception {
        Rig.bootstrap = arguments[0];
        Rig.ready(TOPIC);
        Thread writer = new Thread(Plain::write);
        writer.start();
        Rig.awaitEnd();
        writer.join();
        drain();
    }

    /**
     * Sends a record to each partition at once, so that a request has a batch for all that its broker leads. A record that fails gets no line
     * `written`. Prints `progress` after each round, unless records pile up.
     */
    static void write() {
        AtomicInteger pending = new AtomicInteger();
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(Rig.client(), new StringSerializer(), new StringSerializer())) {
            for (int next = 0; !Rig.isToldToEnd; ) {
                for (int partition = 0; partition < Rig.PARTITIONS; partition++) {
                    int value = next++;
                    System.out.println("write " + value + " " + partition + " 0 -");
                    pending.incrementAndGet();
                    producer.send(new ProducerRecord<>(TOPIC, partition, null, Integer.toString(value)), (meta, e) -> {
                        pending.decrementAndGet();
                        if (e == null) System.out.println("written " + value + " " + meta.offset());
                    });
                }
                Rig.pause(PAUSE_MS);
                if (pending.get() == 0) System.out.println("progress");
            }
        }
    }

    static void drain() {
        try (KafkaConsumer<String, String> consumer = Rig.reader(TOPIC)) {
            Map<TopicPartition, Long> ends = consumer.endOffsets(consumer.assignment());
            while (ends.entrySet().stream().anyMatch(end -> consumer.position(end.getKey()) < end.getValue())) {
                consumer.poll(Duration.ofMillis(100)).forEach(it -> System.out.println("drained " + it.partition() + " " + it.offset() + ":" + it.value()));
            }
        }
    }
}
