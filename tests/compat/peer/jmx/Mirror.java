import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import javax.management.Attribute;
import javax.management.AttributeList;
import javax.management.AttributeNotFoundException;
import javax.management.DynamicMBean;
import javax.management.MBeanAttributeInfo;
import javax.management.MBeanInfo;
import javax.management.ObjectName;

/**
 * Registers copies of a node's MBeans, for the agents of this JVM to serve. Arguments: a file with the name, the
 * attribute, the type and the value on each line, separated by tabs; and a file to create once all are registered.
 */
public final class Mirror implements DynamicMBean {
    private final Map<String, Object> values = new LinkedHashMap<>();

    public static void main(String[] args) throws Exception {
        var beans = new LinkedHashMap<String, Mirror>();
        for (String line : Files.readAllLines(Path.of(args[0]))) {
            String[] fields = line.split("\t", -1);
            Object value = switch (fields[2]) {
                case "long" -> Long.valueOf(fields[3]);
                case "double" -> Double.valueOf(fields[3]);
                case "unit" -> TimeUnit.valueOf(fields[3]);
                default -> fields[3];
            };
            beans.computeIfAbsent(fields[0], name -> new Mirror()).values.put(fields[1], value);
        }
        for (var bean : beans.entrySet()) {
            ManagementFactory.getPlatformMBeanServer().registerMBean(bean.getValue(), new ObjectName(bean.getKey()));
        }
        Files.createFile(Path.of(args[1]));
        // The JVM ends with the test, which holds the other end of this pipe.
        System.in.read();
        System.exit(0);
    }

    @Override
    public Object getAttribute(String name) throws AttributeNotFoundException {
        if (!values.containsKey(name)) {
            throw new AttributeNotFoundException(name);
        }
        return values.get(name);
    }

    @Override
    public AttributeList getAttributes(String[] names) {
        var list = new AttributeList();
        for (String name : names) {
            if (values.containsKey(name)) {
                list.add(new Attribute(name, values.get(name)));
            }
        }
        return list;
    }

    @Override
    public MBeanInfo getMBeanInfo() {
        var attributes = values.entrySet().stream()
            .map(it -> new MBeanAttributeInfo(it.getKey(), it.getValue().getClass().getName(), "", true, false, false))
            .toArray(MBeanAttributeInfo[]::new);
        return new MBeanInfo("Mirror", "", attributes, null, null, null);
    }

    @Override
    public void setAttribute(Attribute attribute) {
        throw new UnsupportedOperationException();
    }

    @Override
    public AttributeList setAttributes(AttributeList list) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Object invoke(String name, Object[] arguments, String[] signature) {
        throw new UnsupportedOperationException();
    }
}
