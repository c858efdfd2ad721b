package peer;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;

/**
 * Replaces the principal builders and authorizers that tests bring along with settings that give the same principals and decisions,
 * for a node that cannot load Java classes. A class that is not listed here stays in the settings, and its tests look inside.
 */
final class Plugins {
    private static final String BUILDER = "principal.builder.class", AUTHORIZER = "authorizer.class.name";
    private static final String PROTOCOLS = "listener.security.protocol.map";
    private static final String STANDARD = "org.apache.kafka.metadata.authorizer.StandardAuthorizer", ANONYMOUS = "ANONYMOUS";

    /** Builders for PLAINTEXT: the user of each listener. */
    private static final Map<String, UnaryOperator<String>> USERS = Map.of(
            "kafka.api.AbstractAuthorizerIntegrationTest$PrincipalBuilder", listener -> listener.equals("CLIENT") ? "client" : "broker",
            "kafka.api.PlaintextEndToEndAuthorizationTest$TestClientPrincipalBuilder", listener -> "client",
            "kafka.api.PlaintextEndToEndAuthorizationTest$TestServerPrincipalBuilder", listener -> "server",
            "kafka.server.AlterCredentialsTest$TestPrincipalBuilderReturningAuthorized", listener -> ANONYMOUS,
            "kafka.server.DescribeCredentialsTest$TestPrincipalBuilderReturningAuthorized", listener -> ANONYMOUS);

    /** Builders for certificates, as `ssl.principal.mapping.rules`. */
    private static final String SERVER = "RULE:^O=A server,CN=.*$/server/,RULE:^O=A .*,CN=super-user$/server/,";
    private static final Map<String, String> RULES = Map.of(
            "kafka.api.SslEndToEndAuthorizationTest$TestPrincipalBuilder", SERVER + "DEFAULT",
            "kafka.api.SslAdminIntegrationTest$TestPrincipalBuilder", SERVER + "RULE:^O=A .*,CN=client$/client/,RULE:^.+$/ANONYMOUS/");

    /** Changes the settings of a node, and returns the gateways that have to run in front of it. */
    static List<Gateway.Route> replace(Map<String, String> props) throws IOException {
        switch (props.getOrDefault(AUTHORIZER, "")) {
            case "kafka.api.SslAdminIntegrationTest$TestableStandardAuthorizer" -> props.put(AUTHORIZER, STANDARD);
            case "kafka.server.AlterCredentialsTest$TestStandardAuthorizer" -> {
                props.put(AUTHORIZER, STANDARD);
                trustAnonymous(props);
            }
            default -> { }
        }
        var routes = new ArrayList<Gateway.Route>();
        for (String listener : props.get("listeners").split(",")) {
            String name = name(listener), prefix = "listener.name." + name.toLowerCase() + ".";
            String builder = props.getOrDefault(prefix + BUILDER, props.getOrDefault(BUILDER, ""));
            if (RULES.containsKey(builder)) props.put(prefix + "ssl.principal.mapping.rules", RULES.get(builder));
            String user = USERS.getOrDefault(builder, any -> ANONYMOUS).apply(name);
            if (user.equals(ANONYMOUS)) continue;
            // Nodes connect to one another without a gateway.
            boolean isSuperUser = List.of(props.getOrDefault("super.users", "").split(";")).contains("User:" + user);
            trustAnonymous(props);
            if (!isSuperUser && !isController(props, name)) routes.add(authenticate(props, listener, prefix, user));
        }
        props.values().removeIf(value -> USERS.containsKey(value) || RULES.containsKey(value));
        return routes;
    }

    /** Moves a listener to another port and to SASL PLAIN. It still advertises the old port, which becomes the gateway's. */
    private static Gateway.Route authenticate(Map<String, String> props, String listener, String prefix, String user) throws IOException {
        String name = name(listener);
        var route = new Gateway.Route(Integer.parseInt(listener.substring(listener.lastIndexOf(':') + 1)), Ports.reserve(0), user);
        props.putIfAbsent("advertised.listeners", Arrays.stream(props.get("listeners").split(","))
                .filter(other -> !isController(props, name(other))).collect(Collectors.joining(",")));
        props.put("listeners", props.get("listeners").replace(listener, name + "://localhost:" + route.back()));
        props.put(PROTOCOLS, props.get(PROTOCOLS).replaceAll("\\b" + name + ":PLAINTEXT", name + ":SASL_PLAINTEXT"));
        props.put(prefix + "sasl.enabled.mechanisms", "PLAIN");
        props.put(prefix + "plain.sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required user_" + user + "=" + Gateway.PASSWORD + ";");
        props.put(prefix + "plain.connections.max.reauth.ms", "0");
        return route;
    }

    private static void trustAnonymous(Map<String, String> props) {
        props.merge("super.users", "User:" + ANONYMOUS, (users, anonymous) -> users.contains(anonymous) ? users : users + ";" + anonymous);
    }

    private static boolean isController(Map<String, String> props, String name) {
        return List.of(props.get("controller.listener.names").split(",")).contains(name);
    }

    private static String name(String listener) {
        return listener.substring(0, listener.indexOf("://")).trim();
    }
}
