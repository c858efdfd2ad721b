// Applications of kafka-clients; see README.md.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public record Applications(String name, String role, String topic, long pauseMs, String bootstrap) {
    static final Duration POLL = Duration.ofSeconds(1);

    public static void main(String[] arguments) throws Exception {
        System.out.println("ready");
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            var words = line.split(" ");
            new Thread(new Applications(words[0], words[1], words[2], Long.parseLong(words[3]), words[4])::supervise).start();
        });
        Runtime.getRuntime().halt(0);
    }

    void supervise() {
        while (true) {
            try {
                switch (role) {
                    case "producer" -> produce();
                    case "consumer" -> consume();
                    default -> copy();
                }
            } catch (Exception error) {
                report(error);
            }
            sleep(1000);
        }
    }

    void produce() {
        try (var producer = producer(Map.of())) {
            for (int key = 0; ; key++) {
                try {
                    producer.send(new ProducerRecord<>(topic, "" + key, "x")).get();
                    System.out.println(name + " progress");
                } catch (Exception error) {
                    report(error);
                }
                sleep(pauseMs);
            }
        }
    }

    void consume() {
        try (var consumer = consumer(Map.of())) {
            while (true) {
                consumer.poll(POLL).partitions().forEach(it -> System.out.println(name + " progress " + it.partition()));
            }
        }
    }

    void copy() {
        try (var consumer = consumer(Map.of("enable.auto.commit", false, "isolation.level", "read_committed"));
             var producer = producer(Map.of("transactional.id", name))) {
            producer.initTransactions();
            while (true) {
                var records = consumer.poll(POLL);
                if (records.isEmpty()) continue;
                producer.beginTransaction();
                records.forEach(it -> producer.send(new ProducerRecord<>("output", it.key(), it.value())));
                producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                producer.commitTransaction();
                records.partitions().forEach(it -> System.out.println(name + " progress " + it.partition()));
                sleep(pauseMs);
            }
        }
    }

    KafkaProducer<String, String> producer(Map<String, Object> required) {
        var config = new HashMap<>(required);
        config.put("bootstrap.servers", bootstrap);
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    KafkaConsumer<String, String> consumer(Map<String, Object> required) {
        var config = new HashMap<>(required);
        config.putAll(Map.of("bootstrap.servers", bootstrap, "group.id", name));
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        return consumer;
    }

    void report(Throwable error) {
        while (error.getCause() != null) error = error.getCause();
        var text = String.valueOf(error.getMessage()).replace('\n', ' ');
        System.out.println(name + " error " + error.getClass().getSimpleName() + ": " + text);
    }

    static void sleep(long ms) {
        try {
            Thread.sleep(ms);
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}
