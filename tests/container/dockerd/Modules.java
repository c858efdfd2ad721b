import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts the image with each Kafka module. Prints its name and address, and stops it after a line of input. */
public class Modules {
    @SuppressWarnings("deprecation")
    public static void main(String[] arguments) throws Exception {
        try (var kafka = new KafkaContainer(DockerImageName.parse("corelog").asCompatibleSubstituteFor("apache/kafka"))) {
            kafka.start();
            serve("apache", kafka.getBootstrapServers());
        }
        var confluent = DockerImageName.parse("corelog:8.0.0").asCompatibleSubstituteFor("confluentinc/cp-kafka");
        try (var kafka = new ConfluentKafkaContainer(confluent)) {
            kafka.start();
            serve("confluent", kafka.getBootstrapServers());
        }
        try (var kafka = new org.testcontainers.containers.KafkaContainer(confluent)) {
            kafka.start();
            serve("zookeeper", kafka.getBootstrapServers());
        }
        try (var kafka = new org.testcontainers.containers.KafkaContainer(confluent).withKraft()) {
            kafka.start();
            serve("kraft", kafka.getBootstrapServers());
        }
    }

    static void serve(String module, String bootstrap) throws Exception {
        System.out.println(module + " " + bootstrap);
        if (System.in.read() < 0) throw new java.io.EOFException("the test has ended");
    }
}
