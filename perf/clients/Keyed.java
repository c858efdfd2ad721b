// The load of `perf keyed` on Kafka's Java producer and consumer. Its input and output are described in
// perf/src/measurements/headline/keyed/clients.rs.

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

public class Keyed {
    static final int VALUE_SIZE = 1024, TIMEOUT_SECONDS = 60;

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        for (var input = new Scanner(System.in); input.hasNext(); ) round(input);
    }

    static void round(Scanner input) throws Exception {
        String bootstrap = input.next(), topic = input.next();
        int partitions = input.nextInt(), rate = input.nextInt(), lingerMs = input.nextInt();
        int lead = input.nextInt(), count = input.nextInt();
        var producing = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap));
        if (input.nextInt() == 1) {
            producing.putAll(Map.of(
                "security.protocol", "SSL", "ssl.truststore.type", "PEM", "ssl.truststore.location", "server.crt"));
        }
        var consuming = new HashMap<>(producing);
        consuming.putAll(Map.of("group.id", topic, "auto.offset.reset", "earliest"));
        // The member of a failed round delays the next round by this much.
        consuming.put("session.timeout.ms", 15_000);
        producing.put("linger.ms", lingerMs);

        long opened = System.nanoTime();
        long[] endToEnd = new long[count], late = new long[count];
        var primed = new CountDownLatch(partitions);
        var reader = new FutureTask<Void>(() -> {
            var bytes = new ByteArrayDeserializer();
            try (var consumer = new KafkaConsumer<>(consuming, bytes, bytes)) {
                consumer.subscribe(List.of(topic));
                for (int missing = count; missing > 0; ) {
                    for (var record : consumer.poll(Duration.ofSeconds(1))) {
                        var stamp = ByteBuffer.wrap(record.value());
                        long due = stamp.getLong();
                        int index = stamp.getInt();
                        if (due == opened) primed.countDown();
                        if (due <= opened || index < 0 || endToEnd[index] != 0) continue;
                        endToEnd[index] = System.nanoTime() - due;
                        missing--;
                    }
                }
            } catch (RuntimeException error) {
                fail(error);
            }
        }, null);
        new Thread(reader).start();

        Callback check = (metadata, error) -> {
            if (error != null) fail(error);
        };
        try (var producer = new KafkaProducer<>(producing, new IntegerSerializer(), new ByteArraySerializer())) {
            for (int partition = 0; partition < partitions; partition++) {
                producer.send(new ProducerRecord<>(topic, partition, 0, value(opened, -1)), check);
            }
            if (!primed.await(TIMEOUT_SECONDS, TimeUnit.SECONDS)) throw new TimeoutException("records are missing");
            var keys = new Random(1);
            long start = System.nanoTime();
            for (int index = -lead; index < count; index++) {
                long due = start + (index + lead) * 1_000_000_000L / rate;
                while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
                if (index == 0) System.out.println("begin");
                if (index >= 0) late[index] = System.nanoTime() - due;
                producer.send(new ProducerRecord<>(topic, keys.nextInt(), value(due, index)), check);
            }
            System.out.println("end");
            reader.get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
        }
        Arrays.sort(endToEnd);
        Arrays.sort(late);
        int p99 = (int) (count * 0.99);
        System.out.println(endToEnd[count / 2] + " " + endToEnd[p99] + " " + late[p99]);
    }

    static byte[] value(long due, int index) {
        return ByteBuffer.allocate(VALUE_SIZE).putLong(due).putInt(index).array();
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
