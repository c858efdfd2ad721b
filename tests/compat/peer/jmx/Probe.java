import java.lang.management.ManagementFactory;
import java.lang.management.MemoryMXBean;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import javax.management.Attribute;
import javax.management.AttributeNotFoundException;
import javax.management.InstanceNotFoundException;
import javax.management.MBeanServerConnection;
import javax.management.NotificationListener;
import javax.management.ObjectName;
import javax.management.Query;
import javax.management.QueryExp;
import javax.management.remote.JMXConnector;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;

/** Calls a node's JMX port with the JDK's own client. Arguments: the URL, the user and the password. */
public final class Probe {
    public static void main(String[] args) throws Exception {
        var credentials = Map.of(JMXConnector.CREDENTIALS, new String[] {args[1], args[2]});
        try (JMXConnector connector = JMXConnectorFactory.connect(new JMXServiceURL(args[0]), credentials)) {
            MBeanServerConnection beans = connector.getMBeanServerConnection();
            var state = new ObjectName("kafka.server:name=BrokerState,type=KafkaServer");
            var messages = new ObjectName("kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec");
            expect((byte) 3, beans.getAttribute(state, "Value"));
            var values = beans.getAttributes(messages, new String[] {"RateUnit", "Absent", "EventType"});
            expect(TimeUnit.SECONDS, values.asList().get(0).getValue());
            expect(2, values.size());
            expect(7, beans.getMBeanInfo(messages).getAttributes().length);
            expect("com.yammer.metrics.reporting.JmxReporter$Gauge", beans.getObjectInstance(state).getClassName());
            expect(true, beans.isRegistered(state));
            expect(true, Set.of(beans.getDomains()).contains("kafka.server"));
            expect("DefaultDomain", beans.getDefaultDomain());
            expect(beans.getMBeanCount(), beans.queryMBeans(null, null).size());
            var memory = ManagementFactory.newPlatformMXBeanProxy(beans, "java.lang:type=Memory", MemoryMXBean.class);
            expect(true, memory.getHeapMemoryUsage().getUsed() > 0);

            var servers = new ObjectName("kafka.server:type=KafkaServer,*");
            QueryExp isThree = Query.eq(Query.attr("Value"), Query.value(3));
            QueryExp query = Query.and(new ObjectName("*:name=Broker*,*"), Query.not(Query.not(isThree)));
            expect(Set.of(state), beans.queryNames(servers, query));
            QueryExp match = Query.match(Query.attr("Value"), Query.value("*"));
            fails(UnsupportedOperationException.class, () -> beans.queryNames(servers, match));

            fails(AttributeNotFoundException.class, () -> beans.getAttribute(state, "Absent"));
            fails(InstanceNotFoundException.class, () -> beans.getAttribute(new ObjectName("a:b=c"), "Value"));
            fails(SecurityException.class, () -> beans.invoke(state, "objectName", null, null));
            fails(SecurityException.class, () -> beans.createMBean("javax.management.timer.Timer", new ObjectName("a:b=c")));
            fails(SecurityException.class, () -> {
                beans.setAttribute(state, new Attribute("Value", 1));
                return null;
            });
            NotificationListener listener = (notification, handback) -> {};
            beans.addNotificationListener(state, listener, null, null);
            beans.removeNotificationListener(state, listener);

            // Java must be able to read every value and its description.
            int count = 0;
            for (ObjectName name : beans.queryNames(null, null)) {
                for (var attribute : beans.getMBeanInfo(name).getAttributes()) {
                    Objects.requireNonNull(beans.getAttribute(name, attribute.getName()));
                    count++;
                }
            }
            System.out.println(count + " attributes");
        }
    }

    private static void expect(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }

    private static void fails(Class<?> expected, Callable<Object> call) {
        Object actual;
        try {
            actual = call.call();
        } catch (Exception error) {
            actual = error.getClass();
        }
        expect(expected, actual);
    }
}
