// TLS and SCRAM settings of kafka-clients, from the variables that `clients` describes.
import java.util.HashMap;
import java.util.Map;

final class ClientSecurity {
    static Map<String, String> settings() {
        String ca = System.getenv("TLS_CA"), key = System.getenv("TLS_KEY"), user = System.getenv("SCRAM_USER");
        Map<String, String> settings = new HashMap<>();
        if (ca == null) return settings;
        settings.putAll(Map.of("security.protocol", user == null ? "SSL" : "SASL_SSL", "ssl.truststore.type", "PEM", "ssl.truststore.location", ca));
        if (key != null) settings.putAll(Map.of("ssl.keystore.type", "PEM", "ssl.keystore.location", key));
        if (user != null) {
            settings.put("sasl.mechanism", "SCRAM-SHA-512");
            settings.put("sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"%s\" password=\"%s\";"
                .formatted(user, System.getenv("SCRAM_PASSWORD")));
        }
        return settings;
    }
}
