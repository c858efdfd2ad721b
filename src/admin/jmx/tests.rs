//! Replays the calls that the JDK's client made in `tests/compat/peer/jmx/Probe.java`, and damages them.

use super::service::SESSIONS_MAX;
use super::*;
use crate::admin::java::connector::Connector;
use crate::admin::java::passwords::Passwords;
use crate::metrics::mbeans::{Attribute, Datum, MBean, Snapshot};
use crate::view::Unresponsive;
use expect_test::expect;
use rmi::call::{Call, ObjectId, REGISTRY};
use rmi::reader::{self, DEPTH_MAX, Reader, Value};
use rmi::writer::{Class, Writer};
use security::secret::Secret;
use std::io::{Read, Write};
use std::sync::Arc;

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/protocol/fuzz/corpus/rmi");
const PORT: u16 = 9999;
const OBJECTS: Class = Class::new("[Ljava.lang.Object;", 0, &[]);

struct Fixed;

impl Beans for Fixed {
    async fn snapshot(&self, _: Instant) -> Result<Arc<Snapshot>, Unresponsive> {
        let bean = |name: &str, attribute, value| MBean {
            name: name.to_owned(),
            attributes: vec![Attribute { name: attribute, description: "Help", value }],
        };
        Ok(Arc::new(Snapshot::new(vec![
            bean("kafka.server:type=KafkaServer,name=BrokerState", "Value", Datum::Byte(3)),
            bean("kafka.server:type=KafkaServer,name=BrokerOther", "Value", Datum::Long(4)),
            bean(
                "kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec",
                "RateUnit",
                Datum::TimeUnit("SECONDS"),
            ),
            bean("java.lang:type=Memory", "HeapMemoryUsage", Datum::Usage(5)),
        ])))
    }
}

fn service(needs_tls: bool) -> Service<Fixed> {
    let passwords = Some(Passwords::One { user: "monitor".into(), password: Secret::new("hunter2") });
    Service::new(
        Fixed,
        Connector { passwords, needs_tls, ..Connector::default() },
        PORT,
        &Secret::new("seed"),
    )
}

fn peer(port: u16, has_tls: bool) -> Peer {
    Peer { address: ([192, 0, 2, 1], 1).into(), local: ([192, 0, 2, 2], port).into(), has_tls }
}

fn recorded() -> Vec<(String, Vec<u8>)> {
    let files = std::fs::read_dir(RECORDED).unwrap().map(|entry| entry.unwrap());
    let files =
        files.map(|file| (file.file_name().into_string().unwrap(), std::fs::read(file.path()).unwrap()));
    let mut seeds: Vec<_> = files.filter(|(name, _)| name.starts_with("seed-")).collect();
    seeds.sort();
    seeds
}

fn run<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, work)
}

/// The object id in a stub.
fn id_in(reply: &[u8]) -> ObjectId {
    *reply[..reply.len() - 2].last_chunk().unwrap()
}

fn shown(reply: &[u8]) -> String {
    let mut reader = Reader::new(&reply[1..]).unwrap();
    let outcome = if reader.block::<15>().unwrap()[0] == 1 { "" } else { "throws " };
    let text = match reply[1 + reader.position()..] {
        [] => "void".to_owned(),
        [reader::BLOCK, 1, flag] => (flag == 1).to_string(),
        _ => show(&reader.value().unwrap()),
    };
    format!("{outcome}{text}")
}

fn show(value: &Value) -> String {
    let list = |values: Vec<&Value>| {
        Vec::from_iter(values.into_iter().filter(|it| !matches!(it, Value::Bytes(_))).map(show)).join(" ")
    };
    match value {
        Value::Int(number) => number.to_string(),
        Value::Text(text) => text.to_string(),
        Value::Array(items) => format!("[{}]", list(items.iter().collect())),
        Value::Object(object) if object.class.ends_with("Type") => "type".to_owned(),
        Value::Object(object) => {
            let values = object.fields.iter().map(|(_, value)| value).chain(value.items());
            format!("{}({})", object.class.rsplit('.').next().unwrap(), list(values.collect()))
        }
        other => format!("{other:?}"),
    }
}

async fn log_in(service: &Service<Fixed>, peer: &Peer, password: &str) -> Vec<u8> {
    let connector = id_in(&service.respond(peer, &REGISTRY, Call::Lookup("jmxrmi".into())).await);
    service.respond(peer, &connector, Call::NewClient(Some(["monitor".into(), password.into()]))).await
}

#[test]
fn recorded_calls_of_a_java_client_get_their_results() {
    let service = service(false);
    let peer = peer(PORT, false);
    let mut stub = REGISTRY;
    let mut transcript = String::new();
    for (name, bytes) in recorded() {
        let Ok((Message::Call(target, call), size)) = call::parse(&bytes) else { panic!("{name}") };
        assert_eq!(size, bytes.len(), "{name}");
        let returns_stub = matches!(call, Call::Lookup(_) | Call::NewClient(_));
        let target = if [REGISTRY, call::LEASES].contains(&target) { target } else { stub };
        let reply = run(service.respond(&peer, &target, call));
        stub = if returns_stub { id_in(&reply) } else { stub };
        transcript += &format!("{}: {}\n", &name["seed-00-".len()..], shown(&reply));
    }
    expect![[r#"
        lookup: RMIServerImpl_Stub()
        lease: Lease(600000)
        new-client: RMIConnectionImpl_Stub()
        connection-id: rmi://192.0.2.1 monitor 1
        get-attribute: Byte(3)
        get-attributes: AttributeList(1 Attribute(RateUnit SECONDS))
        info: MBeanInfo([MBeanAttributeInfo(Help RateUnit 1 java.util.concurrent.TimeUnit)] org.apache.kafka.common.metrics.JmxReporter$KafkaMbean Information on the management interface of the MBean)
        instance: ObjectInstance(com.yammer.metrics.reporting.JmxReporter$Gauge ObjectName(kafka.server:type=KafkaServer,name=BrokerState))
        is-registered: true
        domains: [java.lang kafka.server]
        default-domain: DefaultDomain
        count: Integer(4)
        query-beans: HashSet(ObjectInstance(com.yammer.metrics.reporting.JmxReporter$Gauge ObjectName(kafka.server:type=KafkaServer,name=BrokerState)) ObjectInstance(com.yammer.metrics.reporting.JmxReporter$Gauge ObjectName(kafka.server:type=KafkaServer,name=BrokerOther)) ObjectInstance(org.apache.kafka.common.metrics.JmxReporter$KafkaMbean ObjectName(kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec)) ObjectInstance(java.lang.management.MemoryMXBean ObjectName(java.lang:type=Memory)))
        is-instance-of: true
        get-composite: CompositeDataSupport(type TreeMap(committed Long(5) init Long(0) max Long(-1) used Long(5)))
        query-expression: HashSet(ObjectName(kafka.server:type=KafkaServer,name=BrokerState))
        query-match: throws UnsupportedOperationException(a query may only have name patterns, comparisons, and, or and not)
        absent-attribute: throws AttributeNotFoundException(No such attribute: Absent)
        absent-bean: throws InstanceNotFoundException(a:b=c)
        invoke: throws SecurityException(Access denied! This JMX port is read-only)
        create: throws SecurityException(Access denied! This JMX port is read-only)
        set-attribute: throws SecurityException(Access denied! This JMX port is read-only)
        add-listener: [Integer(0)]
        fetch-notifications: NotificationResult([])
        remove-listener: void
        close: void
    "#]].assert_eq(&transcript);
}

#[test]
fn beans_are_read_only_in_a_session_over_tls_on_the_connectors_port() {
    let service = service(true);
    let secure = peer(PORT, true);
    run(async {
        let count =
            async |peer: &Peer, id| shown(&service.respond(peer, id, Call::Read(call::Read::Count)).await);
        assert!(shown(&log_in(&service, &secure, "hunter3").await).contains("Authentication failed"));
        assert!(shown(&log_in(&service, &peer(PORT, false), "hunter2").await).contains("requires TLS"));
        let connector = id_in(&service.respond(&secure, &REGISTRY, Call::Lookup("jmxrmi".into())).await);
        assert!(
            shown(&service.respond(&secure, &connector, Call::NewClient(None)).await).contains("required")
        );
        assert!(count(&secure, &connector).await.contains("NoSuchObject"));
        let session = id_in(&log_in(&service, &secure, "hunter2").await);
        assert_eq!(count(&secure, &session).await, "Integer(4)");
        assert!(count(&peer(PORT, false), &session).await.contains("requires TLS"));
        assert!(count(&peer(PORT + 1, true), &session).await.contains("NoSuchObject"));
        service.respond(&secure, &session, Call::Close).await;
        assert!(count(&secure, &session).await.contains("NoSuchObject"));
    });
}

#[test]
fn the_least_recently_used_jmx_session_ends_at_the_limit() {
    let service = Service::new(Fixed, Connector::default(), PORT, &Secret::new(""));
    let peer = peer(PORT, false);
    let sessions = Vec::from_iter((0..=SESSIONS_MAX).map(|_| id_in(&run(log_in(&service, &peer, "")))));
    assert_eq!(sessions.iter().filter(|id| service.has_session(id)).count(), SESSIONS_MAX);
    assert!(!service.has_session(&sessions[0]));
}

#[test]
fn damaged_jmx_calls_are_rejected_without_a_panic() {
    let mut rng = protocol::Rng::new(1);
    for (name, bytes) in recorded() {
        assert!((0..bytes.len()).all(|size| call::parse(&bytes[..size]) == Err(Error::Incomplete)), "{name}");
        for _ in 0..150 {
            let mut damaged = bytes.clone();
            let index = rng.next_u64() as usize % bytes.len();
            let value = rng.next_u64() as usize;
            damaged[index] = [0, 0xff, 0x70 + (value / 4 % 16) as u8, (value / 4) as u8][value % 4];
            rmi::checks::messages(&damaged);
        }
    }
}

#[test]
fn neither_nesting_nor_back_references_exceed_the_depth_limit() {
    let first_error = |writer: Writer| {
        let bytes = writer.finish();
        let mut reader = Reader::new(&bytes[1..]).unwrap();
        std::iter::repeat_with(|| reader.value()).enumerate().find_map(|(index, it)| Some((index, it.err()?)))
    };
    let mut nested = Writer::new(0);
    let mut chained = Writer::new(0);
    chained.array(&OBJECTS, 0);
    for handle in 1..10_000 {
        nested.array(&OBJECTS, 1);
        chained
            .array(&OBJECTS, 1)
            .raw(&[reader::REFERENCE])
            .raw(&(reader::HANDLE_BASE + handle).to_be_bytes());
    }
    let too_deep = Error::Malformed("nested too deeply");
    assert_eq!(first_error(nested), Some((0, too_deep)));
    assert_eq!(first_error(chained), Some((DEPTH_MAX, too_deep)));
}

#[test]
fn texts_survive_javas_modified_utf8() {
    for text in ["", "a\0ü€😀", &"x".repeat(70_000)] {
        let mut writer = Writer::new(0);
        writer.text(text);
        assert_eq!(Reader::new(&writer.finish()[1..]).unwrap().value(), Ok(Value::Text(text.into())));
    }
}

#[test]
fn oversized_calls_and_surplus_connections_are_closed() {
    let client = |address: SocketAddr| {
        let connect = || {
            let mut stream = std::net::TcpStream::connect(address).unwrap();
            stream.set_read_timeout(Some(HANDSHAKE_TIMEOUT)).unwrap();
            stream.write_all(&[&call::GREETING[..], &[0; 6]].concat()).unwrap();
            stream.read_exact(&mut [0; 16]).unwrap();
            stream
        };
        let answers_ping = |mut stream: &std::net::TcpStream| {
            let mut answer = [0];
            stream.write_all(b"\x52").and_then(|()| stream.read_exact(&mut answer)).is_ok()
                && answer == [PING_ACK]
        };
        let streams = Vec::from_iter((0..=CONNECTIONS_MAX).map(|_| connect()));
        assert!(!answers_ping(&streams[0]) && streams[1..].iter().all(answers_ping));
        let mut call = Writer::new(call::CALL);
        call.block(&[&REGISTRY[..], &2_i32.to_be_bytes(), &[0; 8]].concat()).text(&"x".repeat(CALL_SIZE_MAX));
        let _ = (&streams[1]).write_all(&call.finish());
        let result = (&streams[1]).read(&mut [0]).map_err(|error| error.kind());
        assert!(matches!(result, Ok(0) | Err(ErrorKind::ConnectionReset)), "{result:?}");
    };
    run(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::task::spawn_local(accept(listener, Rc::new(service(false))));
        tokio::task::spawn_blocking(move || client(address)).await.unwrap();
    });
}
