//! Undeleting topics whose directories still exist.

use metadata::controller::undelete::UNDELETE;
use protocol::Uuid;
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::client::delete_topics::DeleteTopicsRequest;
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::delete_records;
use sim::rig::topic::offsets_from;

fn request(key: &'static str, value: &str) -> CreateTopicsRequest<'static> {
    let configs = vec![CreatableTopicConfig { name: key.into(), value: Some(value.to_owned().into()) }];
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: -1,
        replication_factor: -1,
        configs,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: false }
}

fn create(rig: &mut Rig, key: &'static str, value: &str) -> Result<Uuid, i16> {
    let topic = rig.request(7, &request(key, value)).topics.remove(0);
    rig.pass(100);
    if topic.error_code != 0 {
        return Err(topic.error_code);
    }
    let flush = topic.configs.iter().flatten().find(|config| config.name == "flush.messages");
    assert_eq!(flush.and_then(|config| config.value.as_deref()), Some("1"));
    Ok(topic.topic_id)
}

fn delete(rig: &mut Rig) {
    let request =
        DeleteTopicsRequest { topic_names: vec!["t".into()], timeout_ms: 1000, ..Default::default() };
    assert_eq!(rig.request(5, &request).responses[0].error_code, 0);
}

/// `t` has the records 2 to 4.
fn filled(dirs: Vec<u16>) -> (Rig, Uuid) {
    let mut rig = Rig::node(Shape { shards: 2, dirs, ..Shape::default() });
    let id = create(&mut rig, "flush.messages", "1").expect("it is made");
    (0..5).for_each(|_| rig.produce_sized("t", 0, 100));
    rig.request(2, &delete_records::request("t", &[(0, 2)]));
    (rig, id)
}

fn is_whole(rig: &mut Rig) -> bool {
    delete_records::fetched(rig, 2) == (0, 2) && offsets_from(rig, 2) == [2, 3, 4]
}

#[test]
fn undelete_restores_the_topic_id_configs_records_and_log_start_offset() {
    let (mut rig, id) = filled(vec![0, 1]);
    for after_ms in [0, 50_000, 30_000] {
        delete(&mut rig);
        rig.pass(after_ms);
        assert_eq!(create(&mut rig, UNDELETE, ""), Ok(id));
        assert!(is_whole(&mut rig), "after {after_ms} ms");
    }
    rig.pass(61_000);
    rig.restart_after(Crash::Machine);
    assert!(is_whole(&mut rig));
    rig.produce_sized("t", 0, 100);
    assert_eq!(offsets_from(&mut rig, 4), [4, 5]);
}

#[test]
fn undelete_restores_the_cleaner_checkpoint() {
    let (mut rig, id) = filled(vec![0]);
    let file = "cleaner-offset-checkpoint";
    let text = "0\n1\nt 0 3\n";
    rig.stop();
    rig.write(file, text.as_bytes());
    rig.restart();
    rig.pass(100);
    delete(&mut rig);
    rig.pass(100);
    assert_ne!(rig.text(file), text);
    assert_eq!(create(&mut rig, UNDELETE, ""), Ok(id));
    assert_eq!(rig.text(file), text);
}

#[test]
fn undelete_rejects_an_existing_or_expired_topic() {
    let (mut rig, _) = filled(vec![0]);
    assert_eq!(create(&mut rig, UNDELETE, ""), Err(36));
    delete(&mut rig);
    rig.pass(55_000);
    assert_eq!(create(&mut rig, UNDELETE, ""), Err(3));
    rig.pass(6_000);
    assert!(rig.names("").iter().all(|name| !name.starts_with("t-")));
}

#[test]
fn undelete_selects_among_topics_of_one_name_by_id() {
    let (mut rig, id) = filled(vec![0]);
    delete(&mut rig);
    create(&mut rig, "flush.messages", "1").expect("the name is free");
    rig.produce_sized("t", 0, 100);
    delete(&mut rig);
    assert_eq!(create(&mut rig, UNDELETE, ""), Err(42));
    assert_eq!(create(&mut rig, UNDELETE, &id.to_string()), Ok(id));
    assert!(is_whole(&mut rig));
}

#[test]
fn a_directory_being_undeleted_survives_its_delete_delay_and_a_crash() {
    for crash in [None, Some(Crash::Process), Some(Crash::Machine)] {
        let (mut rig, id) = filled(vec![0]);
        delete(&mut rig);
        rig.pass(100);
        let deleted =
            rig.names("").into_iter().find(|name| name.ends_with("-delete")).expect("it lies there");
        [&*deleted, "t-0"].into_iter().for_each(|name| rig.fail_always(Kind::Change, name));
        assert_eq!(create(&mut rig, UNDELETE, ""), Ok(id));
        rig.pass(70_000);
        assert!(rig.names("").contains(&deleted));
        rig.heal();
        crash.into_iter().for_each(|crash| rig.restart_after(crash));
        rig.pass(61_000);
        assert!(is_whole(&mut rig), "{crash:?}");
    }
}
