// The load of `perf trouble` on Kafka's Java producer. Its input and output are described in
// perf/src/measurements/cluster/trouble/producer.rs.

import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Steady {
    static final int VALUE_SIZE = 16 << 10, TIMEOUT_SECONDS = 30, FLUSH_COUNT = 100;
    static final PrintStream OUT = new PrintStream(new BufferedOutputStream(System.out, 1 << 16));

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        for (var input = new Scanner(System.in); input.hasNext(); ) round(input);
    }

    static void round(Scanner input) throws Exception {
        String bootstrap = input.next(), topic = input.next();
        int partitions = input.nextInt(), rate = input.nextInt();
        // The buffer holds half a minute of records, so that a stalled partition does not block the others.
        Map<String, Object> configs = Map.of(
            "bootstrap.servers", bootstrap, "request.timeout.ms", 1000, "linger.ms", 0,
            "batch.size", 256 << 10, "buffer.memory", 512L << 20);
        var producer = new KafkaProducer<>(configs, new ByteArraySerializer(), new ByteArraySerializer());
        byte[] value = new byte[VALUE_SIZE];
        new Random(1).nextBytes(value);
        for (int partition = 0; partition < partitions; partition++) {
            producer.send(new ProducerRecord<>(topic, partition, null, value)).get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
        }
        var stop = new FutureTask<String>(input::next);
        new Thread(stop).start();
        System.gc();

        OUT.println("begin");
        OUT.flush();
        long start = System.nanoTime();
        int count = 0;
        for (; !stop.isDone(); count++) {
            int index = count;
            long due = start + index * 1_000_000_000L / rate;
            while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
            producer.send(new ProducerRecord<>(topic, index % partitions, null, value), (metadata, error) ->
                OUT.println(index + " " + (System.nanoTime() - due) + " " + (error == null ? 0 : 1)));
            if (index % FLUSH_COUNT == 0) OUT.flush();
        }
        producer.close(Duration.ofSeconds(TIMEOUT_SECONDS));
        OUT.println("end " + count);
        OUT.flush();
    }
}
