//! Compares authorization decisions with those recorded from Kafka 4.4.0, and the ACL index with a linear
//! scan.

use super::*;
use crate::image::Image;
use crate::records::Record;
use AclOperation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
use protocol::{Rng, Uuid};

const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

fn acl(
    principal: &str,
    host: &str,
    (pattern_type, name): (i8, &str),
    operation: AclOperation,
    permission: i8,
) -> Acl {
    Acl {
        resource_type: ResourceType::Topic.code(),
        resource_name: name.to_owned(),
        pattern_type,
        principal: principal.to_owned(),
        host: host.to_owned(),
        operation: operation.code(),
        permission,
    }
}

fn image(acls: impl IntoIterator<Item = Acl>) -> Image {
    let mut image = Image::empty();
    let mut rng = Rng::new(1);
    for acl in acls {
        image.apply(&Record::Acl { id: Uuid::random(&mut rng), acl: Arc::new(acl) }).unwrap();
    }
    image
}

fn authorizer(settings: &[(&str, &str)]) -> Authorizer {
    let props = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    Authorizer::read(CLASS, &props).unwrap().unwrap()
}

fn action<'a>(address: &str, operation: AclOperation, name: &'a str) -> Action<'a> {
    let address = address.parse().unwrap();
    Action { principal: "User:u", address, operation, resource: ResourceType::Topic, name }
}

fn allows(image: &Image, action: &Action<'_>) -> bool {
    authorizer(&[]).decide(Some(&image.acl_index), action).is_allowed()
}

#[test]
fn only_an_allow_acl_implies_describe_or_describe_configs() {
    let on = |operation, permission| acl("User:u", "*", (LITERAL, "abc"), operation, permission);
    for &given in &AclOperation::ALL[2..] {
        let allowing = image([on(given, ALLOW)]);
        let denying = image([on(All, ALLOW), on(given, DENY)]);
        for &wanted in &AclOperation::ALL[3..] {
            let is_named = given == All || given == wanted;
            let is_implied = matches!(
                (given, wanted),
                (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
            );
            let action = action("10.0.0.1", wanted, "abc");
            assert_eq!(allows(&allowing, &action), is_named || is_implied, "{given:?} {wanted:?}");
            assert_eq!(allows(&denying, &action), !is_named, "{given:?} {wanted:?}");
        }
    }
}

#[test]
fn hosts_match_as_in_kafka() {
    for (host, client, expected) in [
        ("10.0.0.1", "10.0.0.1", true),
        ("10.0.0.2", "10.0.0.1", false),
        ("10.0.0.0/8", "10.0.0.1", true),
        ("010.0.0.0/8", "10.0.0.1", true),
        ("10.0.0.0/32", "10.0.0.1", false),
        ("11.0.0.0/8", "10.0.0.1", false),
        ("0.0.0.0/0", "10.0.0.1", true),
        ("10.0.0.1/8", "10.0.0.1", true),
        ("10.0.0.1/32", "10.0.0.1", true),
        ("10.0.0.0/33", "10.0.0.1", false),
        ("::ffff:a00:1/128", "10.0.0.1", false),
        ("::/0", "10.0.0.1", false),
        ("10.0.0.1", "::ffff:10.0.0.1", true),
        ("10.0.0.0/24", "::ffff:10.0.0.1", true),
        ("0:0:0:0:0:0:0:1", "::1", true),
        ("::1", "::1", true),
        ("::1", "::2", false),
        ("2001:DB8:00000::0007", "2001:db8::7", true),
        ("fe80::1%eth0", "fe80::1", true),
        ("fe80::1%", "fe80::1", false),
        ("[::1]", "::1", false),
        ("::ffff:10.0.0.1", "10.0.0.1", true),
        ("::FFFF:a00:1", "::ffff:10.0.0.1", true),
        ("::ffff:010.0.0.01", "10.0.0.1", true),
        ("::10.0.0.1", "10.0.0.1", false),
        ("010.000.0.0001", "10.0.0.1", true),
        ("010.0.0.1", "8.0.0.1", false),
        ("10.1", "10.0.0.1", false),
        ("10.0.0.1%eth0", "10.0.0.1", false),
        ("2001:db8::/32", "2001:db8::7", true),
        ("2001:db8::/32", "2001:db9::7", false),
        ("0.0.0.0/0", "::1", false),
        ("localhost", "127.0.0.1", false),
    ] {
        let image = image([acl("User:*", host, (LITERAL, "abc"), Read, ALLOW)]);
        assert_eq!(allows(&image, &action(client, Read, "abc")), expected, "{host} {client}");
    }
}

#[test]
fn patterns_and_principals_match_as_in_kafka() {
    for (principal, pattern, expected) in [
        ("User:u", (LITERAL, "abc"), true),
        ("User:u", (LITERAL, "*"), true),
        ("User:u", (LITERAL, "a*"), false),
        ("User:u", (PREFIXED, "a"), true),
        ("User:u", (PREFIXED, "abc"), true),
        ("User:u", (PREFIXED, "abcd"), false),
        ("User:u", (PREFIXED, "*"), false),
        ("Group:u", (LITERAL, "abc"), false),
    ] {
        let image = image([acl(principal, "*", pattern, Read, ALLOW)]);
        let read = action("10.0.0.1", Read, "abc");
        assert_eq!(allows(&image, &read), expected, "{principal} {pattern:?}");
        assert!(!allows(&image, &Action { resource: ResourceType::Group, ..read }));
    }
}

#[test]
fn super_users_always_pass_and_allow_everyone_applies_only_to_resources_without_acls() {
    let read = action("10.0.0.1", Read, "abc");
    let open = authorizer(&[(ALLOW_EVERYONE, "TRUE")]);
    let root = authorizer(&[(SUPER_USERS, "User:v; User:u;")]);
    let others = image([acl("User:v", "somehost", (PREFIXED, "a"), Write, ALLOW)]).acl_index;
    assert_eq!(open.decide(None, &read), Decision::NotReady);
    assert_eq!(open.decide(Some(&others), &read), Decision::DefaultDeny);
    assert_eq!(open.decide(Some(&others), &Action { name: "b", ..read }), Decision::DefaultAllow);
    assert_eq!(root.decide(None, &read), Decision::SuperUser);
    let denying = image([acl("User:u", "*", (LITERAL, "abc"), Read, DENY)]).acl_index;
    assert_eq!(root.decide(Some(&denying), &read), Decision::SuperUser);
    assert!(Authorizer::read(CLASS, &Props::from([(SUPER_USERS.to_owned(), "admin".to_owned())])).is_err());
}

#[test]
fn any_topic_is_writable_unless_a_deny_covers_every_allow() {
    for (allowed, denied, expected) in [
        ((LITERAL, "t"), (LITERAL, "u"), true),
        ((LITERAL, "t"), (LITERAL, "t"), false),
        ((LITERAL, "topic"), (PREFIXED, "to"), false),
        ((PREFIXED, "t"), (LITERAL, "t"), true),
        ((PREFIXED, "t"), (PREFIXED, "to"), true),
        ((PREFIXED, "to"), (PREFIXED, "t"), false),
        ((LITERAL, "*"), (PREFIXED, "h"), true),
        ((LITERAL, "*"), (LITERAL, "*"), false),
        ((PREFIXED, "t"), (LITERAL, "*"), false),
    ] {
        let image = image([
            acl("User:u", "10.0.0.0/8", allowed, Write, ALLOW),
            acl("User:*", "*", denied, All, DENY),
        ]);
        let from = |address: [u8; 4]| {
            authorizer(&[])
                .decide_any_topic_write(Some(&image.acl_index), "User:u", address.into())
                .is_allowed()
        };
        assert_eq!((from([10, 0, 0, 1]), from([11, 0, 0, 1])), (expected, false), "{allowed:?} {denied:?}");
    }
}

#[test]
fn the_index_agrees_with_a_scan_while_acls_come_and_go() {
    fn pick<T: Copy>(rng: &mut Rng, all: &[T]) -> T {
        all[rng.next_u64() as usize % all.len()]
    }
    let rng = &mut Rng::new(7);
    let mut image = Image::empty();
    let names = ["a", "ab", "abc", "b", "*"];
    let open = authorizer(&[(ALLOW_EVERYONE, "true")]);
    for _ in 0..3000 {
        let id = Uuid([pick(rng, &[1, 2, 3, 4, 5, 6, 7, 8]); 16]);
        let before = image.clone();
        let kept = image.acls.get(&id).cloned();
        let new = acl(
            pick(rng, &["User:u", "User:v", "User:*"]),
            pick(rng, &["*", "*", "10.0.0.1", "10.0.0.0/8", "11.0.0.0/8", "name"]),
            (pick(rng, &[LITERAL, PREFIXED]), pick(rng, &names)),
            pick(rng, &[Read, Write, All]),
            pick(rng, &[ALLOW, ALLOW, DENY]),
        );
        let removes = kept.is_some() && pick(rng, &[true, true, false]);
        image
            .apply(&if removes { Record::RemoveAcl { id } } else { Record::Acl { id, acl: Arc::new(new) } })
            .unwrap();
        assert!(kept.is_none_or(|acl| before.acl_index.contains(&acl)), "older images do not change");
        for name in names {
            let named = || {
                image.acls.values().filter(|acl| match acl.pattern_type {
                    LITERAL => acl.resource_name == name || acl.resource_name == "*",
                    _ => name.starts_with(&acl.resource_name),
                })
            };
            let has = |permission| {
                named().any(|acl| {
                    (acl.permission, acl.principal != "User:v", acl.operation != Write.code())
                        == (permission, true, true)
                        && !["11.0.0.0/8", "name"].contains(&&*acl.host)
                })
            };
            let decision = open.decide(Some(&image.acl_index), &action("10.0.0.1", Read, name));
            assert_eq!(decision.is_allowed(), !has(DENY) && (has(ALLOW) || named().count() == 0));
        }
    }
}

#[test]
fn the_lookups_of_a_check_do_not_grow_with_the_number_of_acls() {
    let cost = |count: u32| {
        let acls = (0..count).flat_map(|n| {
            let name = format!("t{n:05}");
            let host = format!("10.0.{}.{}", n / 256, n % 256);
            [
                acl("User:u", "*", (LITERAL, &name), Read, ALLOW),
                acl("User:*", "*", (PREFIXED, &name), Read, DENY),
                acl("User:u", &host, (LITERAL, "abc"), Read, ALLOW),
                acl(&format!("User:{n}"), "*", (LITERAL, "abc"), Read, ALLOW),
            ]
        });
        image(acls).acl_index.cost("User:u")
    };
    assert_eq!([cost(1), cost(5000)], [(5, 1); 2]);
}
