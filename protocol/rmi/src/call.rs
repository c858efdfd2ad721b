//! Parses the messages that a JMX client sends over RMI's stream protocol.
//!
//! A call has no length: it ends after the last argument of its method. So a call of an unknown method ends
//! the connection.

use crate::query::Query;
use crate::reader::{Error, Reader, Value};
use crate::writer::utf;
use sha1::{Digest, Sha1};
use std::rc::Rc;
use std::sync::LazyLock;

pub const GREETING: [u8; 7] = *b"JRMI\0\x02\x4b";
pub const GREETING_ACK: u8 = 0x4e;
pub const CALL: u8 = 0x50;
pub const RETURN: u8 = 0x51;
const PING: u8 = 0x52;
pub const PING_ACK: u8 = 0x53;
const LEASE_ACK: u8 = 0x54;

/// Every bean is matched against a name, so its size is bounded.
const NAME_SIZE_MAX: usize = 1_000;
const ATTRIBUTES_MAX: usize = 1_000;

/// A number of 8 bytes, and 14 bytes that tell processes apart.
pub type ObjectId = [u8; 22];
pub const REGISTRY: ObjectId = [0; 22];
/// The distributed garbage collector.
pub const LEASES: ObjectId = *b"\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

#[derive(PartialEq, Debug)]
pub enum Message {
    Ping,
    LeaseAck,
    Call(ObjectId, Call),
    /// A call whose end cannot be found.
    UnknownCall,
}

#[derive(PartialEq, Debug)]
pub enum Call {
    Lookup(Rc<str>),
    ListBindings,
    RenewLease,
    EndLease,
    Version,
    /// With the user and the password, if the client sent any.
    NewClient(Option<[Rc<str>; 2]>),
    ConnectionId,
    Close,
    DefaultDomain,
    AddListeners {
        count: usize,
    },
    RemoveListeners,
    FetchNotifications {
        timeout_ms: i64,
    },
    Read(Read),
    /// A change, or a call as another user.
    Forbidden,
    /// The arguments are well-formed, and cannot be served for this reason.
    Unsupported(&'static str),
}

/// A call that needs the beans.
#[derive(PartialEq, Debug)]
pub enum Read {
    Count,
    Domains,
    Query { pattern: Rc<str>, query: Option<Query>, has_classes: bool },
    IsRegistered(Rc<str>),
    Bean(Rc<str>, Aspect),
}

/// What a client reads of one bean.
#[derive(PartialEq, Debug)]
pub enum Aspect {
    Instance,
    Info,
    IsInstanceOf(Rc<str>),
    Attribute(Rc<str>),
    Attributes(Vec<Rc<str>>),
}

/// The methods of `RMIServer` and `RMIConnection`: name, parameters, result. [`descriptor`] expands the
/// types.
const METHODS: [(&str, &str, char); 27] = [
    ("getVersion", "", 's'),
    ("newClient", "o", 'c'),
    ("getConnectionId", "", 's'),
    ("close", "", 'V'),
    ("getDefaultDomain", "u", 's'),
    ("getDomains", "u", 't'),
    ("getMBeanCount", "u", 'i'),
    ("queryNames", "nmu", 'e'),
    ("queryMBeans", "nmu", 'e'),
    ("isRegistered", "nu", 'Z'),
    ("getObjectInstance", "nu", 'b'),
    ("getMBeanInfo", "nu", 'f'),
    ("isInstanceOf", "nsu", 'Z'),
    ("getAttribute", "nsu", 'o'),
    ("getAttributes", "ntu", 'a'),
    ("addNotificationListeners", "[n[m[u", 'j'),
    ("removeNotificationListeners", "nju", 'V'),
    ("fetchNotifications", "JIJ", 'r'),
    ("addNotificationListener", "nnmmu", 'V'),
    ("setAttribute", "nmu", 'V'),
    ("setAttributes", "nmu", 'a'),
    ("invoke", "nsmtu", 'o'),
    ("unregisterMBean", "nu", 'V'),
    ("createMBean", "snu", 'b'),
    ("createMBean", "snnu", 'b'),
    ("createMBean", "snmtu", 'b'),
    ("createMBean", "snnmtu", 'b'),
];

static HASHES: LazyLock<[[u8; 8]; METHODS.len()]> = LazyLock::new(|| {
    METHODS.map(|(name, parameters, result)| {
        let parameters: String = parameters.chars().map(descriptor).collect();
        let digest = Sha1::digest(utf(&format!("{name}({parameters}){}", descriptor(result))));
        std::array::from_fn(|index| digest[7 - index])
    })
});

/// The hash by which a call names a method, as it is on the wire.
pub fn method_hash(name: &str) -> Option<[u8; 8]> {
    METHODS.iter().position(|(known, ..)| *known == name).map(|index| HASHES[index])
}

/// The size of what a client sends after the greeting: its host and its port.
pub fn parse_endpoint(input: &[u8]) -> Result<((), usize), Error> {
    let size = 2 + usize::from(u16::from_be_bytes(*input.first_chunk().ok_or(Error::Incomplete)?)) + 4;
    if input.len() < size { Err(Error::Incomplete) } else { Ok(((), size)) }
}

pub fn parse_greeting(input: &[u8]) -> Result<((), usize), Error> {
    match input {
        _ if input.starts_with(&GREETING) => Ok(((), GREETING.len())),
        _ if GREETING.starts_with(input) => Err(Error::Incomplete),
        _ => Err(Error::Malformed("not RMI's stream protocol")),
    }
}

/// The first message of `input`, and its size.
pub fn parse(input: &[u8]) -> Result<(Message, usize), Error> {
    match input {
        [PING, ..] => Ok((Message::Ping, 1)),
        [LEASE_ACK, id @ ..] if id.len() >= 14 => Ok((Message::LeaseAck, 15)),
        [] | [LEASE_ACK, ..] => Err(Error::Incomplete),
        [CALL, stream @ ..] => {
            let mut reader = Reader::new(stream)?;
            let target = reader.block()?;
            let operation = reader.block()?;
            let hash = reader.block()?;
            let call = match (target, i32::from_be_bytes(operation)) {
                (REGISTRY, 1) => Some(Call::ListBindings),
                (REGISTRY, 2) => Some(Call::Lookup(text(&reader.value()?).unwrap_or_default())),
                (LEASES, 0) => arguments(&mut reader, "oJoZ").map(|_| Some(Call::EndLease))?,
                (LEASES, 1) => arguments(&mut reader, "oJo").map(|_| Some(Call::RenewLease))?,
                (REGISTRY | LEASES, _) => None,
                _ => parse_method(&mut reader, hash)?,
            };
            Ok((call.map_or(Message::UnknownCall, |call| Message::Call(target, call)), 1 + reader.position()))
        }
        _ => Err(Error::Malformed("unknown message type")),
    }
}

/// The text of an `ObjectName`.
pub fn object_name(value: &Value) -> Result<Rc<str>, &'static str> {
    let name = value.items().first().filter(|_| value.class() == "javax.management.ObjectName");
    let name = text(name.ok_or("an object name is required")?)?;
    if name.len() > NAME_SIZE_MAX { Err("the object name is too long") } else { Ok(name) }
}

fn parse_method(reader: &mut Reader<'_>, hash: [u8; 8]) -> Result<Option<Call>, Error> {
    let Some(index) = HASHES.iter().position(|known| *known == hash) else { return Ok(None) };
    let (name, parameters, _) = METHODS[index];
    let arguments = arguments(reader, parameters)?;
    let subject = arguments.last().filter(|_| parameters.ends_with('u') && !parameters.ends_with("[u"));
    if subject.is_some_and(|subject| *subject != Value::Null) {
        return Ok(Some(Call::Forbidden));
    }
    Ok(Some(call(name, &arguments).unwrap_or_else(Call::Unsupported)))
}

fn arguments(reader: &mut Reader<'_>, parameters: &str) -> Result<Vec<Value>, Error> {
    let read = |code| match code {
        'Z' => reader.block().map(|[byte]| Value::Int(byte.into())),
        'I' => reader.block().map(|bytes| Value::Int(i32::from_be_bytes(bytes).into())),
        'J' => reader.block().map(|bytes| Value::Int(i64::from_be_bytes(bytes))),
        _ => reader.value(),
    };
    parameters.chars().filter(|code| *code != '[').map(read).collect()
}

fn call(method: &str, arguments: &[Value]) -> Result<Call, &'static str> {
    let of_bean = |name, aspect| Ok::<_, &str>(Call::Read(Read::Bean(object_name(name)?, aspect)));
    Ok(match (method, arguments) {
        ("getVersion", _) => Call::Version,
        ("newClient", [credentials]) => Call::NewClient(match credentials.items() {
            [Value::Text(user), Value::Text(password)] => Some([user, password].map(Rc::clone)),
            _ => None,
        }),
        ("getConnectionId", _) => Call::ConnectionId,
        ("close", _) => Call::Close,
        ("getDefaultDomain", _) => Call::DefaultDomain,
        ("getDomains", _) => Call::Read(Read::Domains),
        ("getMBeanCount", _) => Call::Read(Read::Count),
        ("queryNames" | "queryMBeans", [pattern, query, _]) => Call::Read(Read::Query {
            pattern: if *pattern == Value::Null { "*:*".into() } else { object_name(pattern)? },
            query: Query::of_marshalled(query)?,
            has_classes: method == "queryMBeans",
        }),
        ("isRegistered", [name, _]) => Call::Read(Read::IsRegistered(object_name(name)?)),
        ("getObjectInstance", [name, _]) => of_bean(name, Aspect::Instance)?,
        ("getMBeanInfo", [name, _]) => of_bean(name, Aspect::Info)?,
        ("isInstanceOf", [name, class, _]) => of_bean(name, Aspect::IsInstanceOf(text(class)?))?,
        ("getAttribute", [name, attribute, _]) => of_bean(name, Aspect::Attribute(text(attribute)?))?,
        ("getAttributes" | "addNotificationListeners", _)
            if arguments.iter().any(|list| list.items().len() > ATTRIBUTES_MAX) =>
        {
            return Err("too many names in one call");
        }
        ("getAttributes", [name, attributes, _]) => {
            of_bean(name, Aspect::Attributes(attributes.items().iter().flat_map(text).collect()))?
        }
        ("addNotificationListeners", [names, ..]) => Call::AddListeners { count: names.items().len() },
        ("removeNotificationListeners", _) => Call::RemoveListeners,
        ("fetchNotifications", [_, _, Value::Int(timeout_ms)]) => {
            Call::FetchNotifications { timeout_ms: *timeout_ms }
        }
        _ => Call::Forbidden,
    })
}

fn text(value: &Value) -> Result<Rc<str>, &'static str> {
    value.text().ok_or("a string is required")
}

fn descriptor(code: char) -> &'static str {
    match code {
        'a' => "Ljavax/management/AttributeList;",
        'b' => "Ljavax/management/ObjectInstance;",
        'c' => "Ljavax/management/remote/rmi/RMIConnection;",
        'e' => "Ljava/util/Set;",
        'f' => "Ljavax/management/MBeanInfo;",
        'i' => "Ljava/lang/Integer;",
        'j' => "[Ljava/lang/Integer;",
        'm' => "Ljava/rmi/MarshalledObject;",
        'n' => "Ljavax/management/ObjectName;",
        'o' => "Ljava/lang/Object;",
        'r' => "Ljavax/management/remote/NotificationResult;",
        's' => "Ljava/lang/String;",
        't' => "[Ljava/lang/String;",
        'u' => "Ljavax/security/auth/Subject;",
        '[' => "[",
        'I' => "I",
        'J' => "J",
        'Z' => "Z",
        _ => "V",
    }
}
