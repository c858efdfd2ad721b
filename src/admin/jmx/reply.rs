//! Encodes the results of JMX calls as the objects that a Java client expects.

use crate::metrics::mbeans::{Attribute, Datum, MBean};
use rmi::call::{Aspect, ObjectId, RETURN};
use rmi::writer::{Class, Writer, utf};

const STRING: &str = "Ljava/lang/String;";
const TREE_MAP_FIELD: &str = "Ljava/util/TreeMap;";

const THROWABLE: Class =
    Class::new("java.lang.Throwable", -3042686055658047285, &[("detailMessage", STRING)]);
pub const SECURITY: Class = exception_class("java.lang.SecurityException", 6878364983674394167);
pub const UNSUPPORTED: Class =
    exception_class("java.lang.UnsupportedOperationException", -1242599979055084673);
pub const IO: Class = exception_class("java.io.IOException", 7818375828146090155);
pub const NOT_BOUND: Class = exception_class("java.rmi.NotBoundException", -1857741824849069317);
/// A JMX client connects again when it gets this.
pub const NO_SUCH_OBJECT: Class = exception_class("java.rmi.NoSuchObjectException", 6619395951570472985);
pub const INSTANCE_NOT_FOUND: Class =
    exception_class("javax.management.InstanceNotFoundException", -882579438394773049);
const ATTRIBUTE_NOT_FOUND: Class =
    exception_class("javax.management.AttributeNotFoundException", 6511584241791106926);

const REMOTE_OBJECT: Class =
    Class::new("java.rmi.server.RemoteObject", -3215090123894869218, &[]).with_annotations();
const REMOTE_STUB: Class =
    Class::new("java.rmi.server.RemoteStub", -1585587260594494182, &[]).extends(&REMOTE_OBJECT);
pub const SERVER_STUB: Class =
    Class::new("javax.management.remote.rmi.RMIServerImpl_Stub", 2, &[]).extends(&REMOTE_STUB);
pub const CONNECTION_STUB: Class =
    Class::new("javax.management.remote.rmi.RMIConnectionImpl_Stub", 2, &[]).extends(&REMOTE_STUB);
const TLS_FACTORY: Class = Class::new("javax.rmi.ssl.SslRMIClientSocketFactory", -8310631444933958385, &[]);
const LEASE: Class = Class::new("java.rmi.dgc.Lease", -5713411624328831948, &[("value", "J")]);
const LEASE_MS: i64 = 600_000;

const NUMBER: Class = Class::new("java.lang.Number", -8742448824652078965, &[]);
const BYTE: Class = Class::new("java.lang.Byte", -7183698231559129828, &[("value", "B")]).extends(&NUMBER);
const SHORT: Class = Class::new("java.lang.Short", 7515723908773894738, &[("value", "S")]).extends(&NUMBER);
const INT: Class = Class::new("java.lang.Integer", 1360826667806852920, &[("value", "I")]).extends(&NUMBER);
const LONG: Class = Class::new("java.lang.Long", 4290774380558885855, &[("value", "J")]).extends(&NUMBER);
const DOUBLE: Class =
    Class::new("java.lang.Double", -9172774392245257468, &[("value", "D")]).extends(&NUMBER);
const INT_ARRAY: Class = Class::new("[Ljava.lang.Integer;", -101421563860753893, &[]);
const TIME_UNIT: &str = "java.util.concurrent.TimeUnit";
const HASH_SET: Class = Class::new("java.util.HashSet", -5024744406713321676, &[]).with_annotations();
const TREE_MAP: Class = Class::new("java.util.TreeMap", 919286545866124006, &[]).with_annotations();
const ARRAY_LIST: Class =
    Class::new("java.util.ArrayList", 8683452581122892189, &[("size", "I")]).with_annotations();

const ATTRIBUTE: Class = Class::new(
    "javax.management.Attribute",
    2484220110589082382,
    &[("name", STRING), ("value", "Ljava/lang/Object;")],
);
const ATTRIBUTE_LIST: Class =
    Class::new("javax.management.AttributeList", -4077085769279709076, &[]).extends(&ARRAY_LIST);
const INSTANCE: Class = Class::new(
    "javax.management.ObjectInstance",
    -4099952623687795850,
    &[("className", STRING), ("name", "Ljavax/management/ObjectName;")],
);
const BEAN_INFO: Class = Class::new(
    "javax.management.MBeanInfo",
    -6451021435135161911,
    &[
        ("attributes", "[Ljavax/management/MBeanAttributeInfo;"),
        ("className", STRING),
        ("description", STRING),
    ],
);
const FEATURE_INFO: Class = Class::new(
    "javax.management.MBeanFeatureInfo",
    3952882688968447265,
    &[("description", STRING), ("name", STRING)],
);
const ATTRIBUTE_INFO: Class = Class::new(
    "javax.management.MBeanAttributeInfo",
    8644704819898565848,
    &[("isRead", "Z"), ("attributeType", STRING)],
)
.extends(&FEATURE_INFO);
const ATTRIBUTE_INFO_ARRAY: Class =
    Class::new("[Ljavax.management.MBeanAttributeInfo;", 4321019968077824321, &[]);
const NOTIFICATIONS: Class = Class::new(
    "javax.management.remote.NotificationResult",
    1191800228721395279,
    &[("targetedNotifications", "[Ljavax/management/remote/TargetedNotification;")],
);
const NOTIFICATION_ARRAY: Class =
    Class::new("[Ljavax.management.remote.TargetedNotification;", 5854582293262324702, &[]);

const OPEN_TYPE: Class = Class::new(
    "javax.management.openmbean.OpenType",
    -9195195325186646468,
    &[("className", STRING), ("description", STRING), ("typeName", STRING)],
);
const SIMPLE_TYPE: Class =
    Class::new("javax.management.openmbean.SimpleType", 2215577471957694503, &[]).extends(&OPEN_TYPE);
const COMPOSITE_TYPE: Class = Class::new(
    "javax.management.openmbean.CompositeType",
    -5366242454346948798,
    &[("nameToDescription", TREE_MAP_FIELD), ("nameToType", TREE_MAP_FIELD)],
)
.extends(&OPEN_TYPE);
const COMPOSITE: Class = Class::new(
    "javax.management.openmbean.CompositeDataSupport",
    8003518976613702244,
    &[("compositeType", "Ljavax/management/openmbean/CompositeType;"), ("contents", "Ljava/util/SortedMap;")],
);
const COMPOSITE_DATA: &str = "javax.management.openmbean.CompositeData";
const MEMORY_USAGE: &str = "java.lang.management.MemoryUsage";

const fn exception_class(name: &'static str, version: i64) -> Class {
    Class::new(name, version, &[]).extends(&THROWABLE)
}

/// A normal return, with whatever `write` adds as the result.
pub fn result(write: impl FnOnce(&mut Writer) -> &mut Writer) -> Vec<u8> {
    message(1, write)
}

pub fn exception(class: &Class, text: &str) -> Vec<u8> {
    message(2, |out| out.object(class).text(text))
}

pub fn void() -> Vec<u8> {
    result(|out| out)
}

pub fn boolean(value: bool) -> Vec<u8> {
    result(|out| out.block(&[value.into()]))
}

pub fn value(value: &Datum) -> Vec<u8> {
    result(|out| datum(out, value))
}

/// A reference to a remote object, which tells the client where to connect next.
pub fn stub(class: &Class, (host, port): (&str, u16), has_tls: bool, id: &ObjectId) -> Vec<u8> {
    let endpoint = [utf(host), i32::from(port).to_be_bytes().to_vec()].concat();
    // The last byte says that the reference needs no acknowledgement.
    let id = [&id[..], &[0]].concat();
    result(|out| {
        if has_tls {
            out.object(class).block(&[utf("UnicastRef2"), vec![1], endpoint].concat());
            out.object(&TLS_FACTORY).block(&id).end()
        } else {
            out.object(class).block(&[utf("UnicastRef"), endpoint, id].concat()).end()
        }
    })
}

pub fn lease() -> Vec<u8> {
    result(|out| out.object(&LEASE).raw(&LEASE_MS.to_be_bytes()))
}

pub fn listener_ids(ids: std::ops::Range<i32>) -> Vec<u8> {
    result(|out| ids.clone().fold(out.array(&INT_ARRAY, ids.len()), |out, id| datum(out, &Datum::Int(id))))
}

pub fn no_notifications() -> Vec<u8> {
    result(|out| out.object(&NOTIFICATIONS).array(&NOTIFICATION_ARRAY, 0))
}

/// A set of object names, or of object instances.
pub fn beans(beans: &[&MBean], has_classes: bool) -> Vec<u8> {
    let count = (beans.len() as u32).to_be_bytes();
    result(|out| {
        out.object(&HASH_SET).block(&[count, 0.75_f32.to_be_bytes(), count].concat());
        let write = |out, bean: &&MBean| {
            if has_classes { instance(out, bean) } else { Writer::object_name(out, &bean.name) }
        };
        beans.iter().fold(out, write).end()
    })
}

pub fn aspect(bean: &MBean, aspect: &Aspect) -> Vec<u8> {
    match aspect {
        Aspect::Instance => result(|out| instance(out, bean)),
        Aspect::Info => result(|out| info(out, bean)),
        Aspect::IsInstanceOf(class) => boolean(is_instance_of(bean, class)),
        Aspect::Attribute(name) => match bean.attribute(name) {
            Some(found) => value(found),
            None => exception(&ATTRIBUTE_NOT_FOUND, &format!("No such attribute: {name}")),
        },
        // As in Java, the list leaves out the attributes that do not exist.
        Aspect::Attributes(names) => result(|out| {
            let found: Vec<_> = names.iter().filter_map(|name| Some((name, bean.attribute(name)?))).collect();
            let count = (found.len() as u32).to_be_bytes();
            out.object(&ATTRIBUTE_LIST).raw(&count).block(&count);
            found.iter().fold(out, |out, (name, value)| datum(out.object(&ATTRIBUTE).text(name), value)).end()
        }),
    }
}

fn message(outcome: u8, write: impl FnOnce(&mut Writer) -> &mut Writer) -> Vec<u8> {
    // The id in the header is only for acknowledgements.
    let mut out = Writer::new(RETURN);
    let mut header = [0; 15];
    header[0] = outcome;
    write(out.block(&header));
    out.finish()
}

fn instance<'a>(out: &'a mut Writer, bean: &MBean) -> &'a mut Writer {
    out.object(&INSTANCE).text(&class_name(bean)).object_name(&bean.name)
}

fn info<'a>(out: &'a mut Writer, bean: &MBean) -> &'a mut Writer {
    out.object(&BEAN_INFO).array(&ATTRIBUTE_INFO_ARRAY, bean.attributes.len());
    for attribute in &bean.attributes {
        out.object(&ATTRIBUTE_INFO).text(attribute.description).text(attribute.name);
        out.raw(&[1]).text(type_name(attribute));
    }
    out.text(&class_name(bean)).text("Information on the management interface of the MBean")
}

/// The class of Kafka's bean, by which collectors can select beans.
fn class_name(bean: &MBean) -> String {
    let has = |attribute| bean.attribute(attribute).is_some();
    let kind = match (has("MeanRate"), has("StdDev")) {
        _ if bean.domain() == "java.lang" => {
            return format!("java.lang.management.{}MXBean", bean.keys().first().map_or("", |key| key.1))
                .replace("Threading", "Thread");
        }
        (true, true) => "Timer",
        (true, false) => "Meter",
        (false, true) => "Histogram",
        (false, false) if has("Value") => "Gauge",
        (false, false) => return "org.apache.kafka.common.metrics.JmxReporter$KafkaMbean".to_owned(),
    };
    format!("com.yammer.metrics.reporting.JmxReporter${kind}")
}

/// Java's proxies for platform beans check their interface first.
fn is_instance_of(bean: &MBean, class: &str) -> bool {
    let own = class_name(bean);
    let extensions =
        ["com.sun.management.OperatingSystemMXBean", "com.sun.management.UnixOperatingSystemMXBean"];
    class == own
        || class == "java.lang.Object"
        || class.strip_suffix("MBean") == Some(&own)
        || (own.ends_with(".OperatingSystemMXBean") && extensions.contains(&class))
}

fn type_name(attribute: &Attribute) -> &'static str {
    match attribute.value {
        _ if attribute.name == "Value" => "java.lang.Object",
        Datum::Byte(_) => "byte",
        Datum::Short(_) => "short",
        Datum::Int(_) => "int",
        Datum::Long(_) => "long",
        Datum::Double(_) => "double",
        Datum::Text(_) => "java.lang.String",
        Datum::TimeUnit(_) => TIME_UNIT,
        Datum::Usage(_) => COMPOSITE_DATA,
    }
}

fn datum<'a>(out: &'a mut Writer, value: &Datum) -> &'a mut Writer {
    match value {
        Datum::Byte(number) => out.object(&BYTE).raw(&number.to_be_bytes()),
        Datum::Short(number) => out.object(&SHORT).raw(&number.to_be_bytes()),
        Datum::Int(number) => out.object(&INT).raw(&number.to_be_bytes()),
        Datum::Long(number) => out.object(&LONG).raw(&number.to_be_bytes()),
        Datum::Double(number) => out.object(&DOUBLE).raw(&number.to_be_bytes()),
        Datum::Text(text) => out.text(text),
        Datum::TimeUnit(unit) => out.constant(TIME_UNIT, unit),
        Datum::Usage(used) => {
            let items = Datum::usage_items(*used);
            let map = |out: &mut Writer, write: fn(&mut Writer, &str, i64)| {
                out.object(&TREE_MAP).block(&(items.len() as u32).to_be_bytes());
                items.iter().for_each(|(name, number)| write(out.text(name), name, *number));
                out.end();
            };
            out.object(&COMPOSITE).object(&COMPOSITE_TYPE);
            out.text(COMPOSITE_DATA).text(MEMORY_USAGE).text(MEMORY_USAGE);
            map(out, |out, name, _| _ = out.text(name));
            map(out, |out, _, _| {
                _ = out.object(&SIMPLE_TYPE).text(LONG.name).text(LONG.name).text(LONG.name)
            });
            map(out, |out, _, number| _ = datum(out, &Datum::Long(number)));
            out
        }
    }
}
