// Connect, Streams and Spring Kafka each read WRITER-in, and write what is not a number to WRITER-dlq; see README.md.
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.connect.cli.ConnectStandalone;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler;
import org.apache.kafka.streams.kstream.Consumed;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.util.backoff.FixedBackOff;

public class DeadLetters {
    /** The JSON converter rejects the records. */
    static void startConnect() throws Exception {
        var folder = Rig.folder("dead-letters");
        var worker = new ConnectStandalone().startConnect(new HashMap<>(Map.of(
            "bootstrap.servers", Rig.bootstrap, "listeners", "http://127.0.0.1:0", "plugin.discovery", "service_load",
            "offset.storage.file.filename", folder.resolve("offsets").toString(),
            "key.converter", "org.apache.kafka.connect.storage.StringConverter",
            "value.converter", "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable", "false")));
        Map<String, String> sink = Map.of(
            "name", "sink", "connector.class", "org.apache.kafka.connect.file.FileStreamSinkConnector",
            "file", folder.resolve("out").toString(), "topics", "connect-in", "errors.tolerance", "all",
            "errors.deadletterqueue.topic.name", "connect-dlq", "errors.deadletterqueue.context.headers.enable", "true");
        worker.herder().putConnectorConfig("sink", new HashMap<>(sink), false, (error, created) -> {
            if (error != null) Rig.fail("Connect rejected the connector: " + error);
        });
    }

    /** KIP-1034. */
    static void startStreams() throws Exception {
        Properties config = Rig.client();
        config.putAll(Map.of(
            "application.id", "streams", "state.dir", Rig.folder("dead-letters").toString(),
            "processing.exception.handler", LogAndContinueProcessingExceptionHandler.class.getName(),
            "errors.dead.letter.queue.topic.name", "streams-dlq"));
        var builder = new StreamsBuilder();
        builder.stream("streams-in", Consumed.with(Serdes.String(), Serdes.String())).foreach((key, value) -> Integer.parseInt(value));
        new KafkaStreams(builder.build(), config).start();
    }

    static void startSpring() {
        Map<String, Object> config = Map.of("bootstrap.servers", Rig.bootstrap, "group.id", "spring", "auto.offset.reset", "earliest");
        var template = new KafkaTemplate<>(new DefaultKafkaProducerFactory<>(config, new StringSerializer(), new StringSerializer()));
        var recoverer = new DeadLetterPublishingRecoverer(template, (record, error) -> new TopicPartition("spring-dlq", record.partition()));
        var handler = new DefaultErrorHandler(recoverer, new FixedBackOff(0, 0));
        // A seek would cost each failed record a fetch.
        handler.setSeekAfterError(false);
        var properties = new ContainerProperties("spring-in");
        properties.setMessageListener((MessageListener<String, String>) record -> Integer.parseInt(record.value()));
        var consumers = new DefaultKafkaConsumerFactory<>(config, new StringDeserializer(), new StringDeserializer());
        var container = new KafkaMessageListenerContainer<>(consumers, properties);
        container.setCommonErrorHandler(handler);
        container.start();
    }

    public static void main(String[] arguments) throws Exception {
        Rig.bootstrap = arguments[0];
        int count = Integer.parseInt(arguments[1]);
        startConnect();
        startStreams();
        startSpring();
        Rig.read(3 * count, letter -> {}, "connect-dlq", "streams-dlq", "spring-dlq");
        Rig.pass(count + " dead letters of each writer");
    }
}
