// Plugins that Kafka loads and Corelog does not have, for `compat migrate`. They change no behaviour.

import java.util.Map;
import org.apache.kafka.common.metrics.JmxReporter;
import org.apache.kafka.common.replica.RackAwareReplicaSelector;
import org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder;
import org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler;
import org.apache.kafka.server.policy.CreateTopicPolicy;

public class Plugins {
    public static class Handler extends PlainServerCallbackHandler {}

    public static class Selector extends RackAwareReplicaSelector {}

    public static class Reporter extends JmxReporter {}

    public static class Builder extends DefaultKafkaPrincipalBuilder {
        public Builder() {
            super(null, null);
        }
    }

    public static class Policy implements CreateTopicPolicy {
        public void configure(Map<String, ?> configs) {}

        public void validate(RequestMetadata request) {}

        public void close() {}
    }
}
