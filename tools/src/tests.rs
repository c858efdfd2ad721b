//! Whole tools against brokers of a few lines, in moments that a real one cannot be held in.

use crate::stub::{self, Asked, Reply};
use crate::{Streams, find, run};
use protocol::client::describe_groups::{DescribeGroupsResponse, DescribedGroup, DescribedGroupMember};
use protocol::client::leave_group::{LeaveGroupResponse, MemberResponse};
use protocol::{ApiKey, ErrorCode};
use std::sync::atomic::{AtomicUsize, Ordering};

/// The exit code, standard output and standard error.
pub fn run_line(name: &str, args: &str) -> (u8, String, String) {
    let args: Vec<String> = args.split(' ').map(str::to_owned).collect();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut streams = Streams { input: &mut &[][..], out: &mut out, err: &mut err };
    let code = run(find(name).unwrap(), &args, &mut streams);
    (code, String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap())
}

/// The exit code and the output.
fn tool(line: &str, script: impl Fn(&Asked<'_>) -> Reply + Send + Sync + 'static) -> (u8, String) {
    let line = format!("{line} --bootstrap-server {}", stub::brokers(1, &[0], script)[0]);
    let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    let mut out = Vec::new();
    let mut streams = Streams { input: &mut &[][..], out: &mut out, err: &mut std::io::sink() };
    (run(find(&words[0]).unwrap(), &words[1..], &mut streams), String::from_utf8(out).unwrap())
}

#[test]
fn a_forced_reset_tries_again_when_a_member_has_just_left() {
    for (refusals, expected) in [(0, (0, 1)), (3, (0, 4)), (4, (1, 4))] {
        let leaves = AtomicUsize::new(0);
        let (code, out) =
            tool("streams-application-reset --application-id app --force", move |asked| match asked.key {
                ApiKey::DescribeGroups => {
                    let group = DescribedGroup {
                        members: vec![DescribedGroupMember::default()],
                        ..Default::default()
                    };
                    asked.reply(&DescribeGroupsResponse { groups: vec![group], ..Default::default() })
                }
                ApiKey::LeaveGroup => {
                    let has_left = leaves.fetch_add(1, Ordering::Relaxed) < refusals;
                    let error_code = if has_left { ErrorCode::UnknownMemberId.code() } else { 0 };
                    let members = vec![MemberResponse { error_code, ..Default::default() }];
                    asked.reply(&LeaveGroupResponse { members, ..Default::default() })
                }
                _ => Reply::Usual,
            });
        assert_eq!((code, out.matches("Force deleting").count()), expected, "{out}");
    }
}
