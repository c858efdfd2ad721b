//! The state machine of a share-partition by itself: scripts, and random histories against a model with one
//! state per offset.

use broker::messages::share::{AcknowledgeType, Acknowledgement, BatchPosition, Demand};
use broker::messages::share_session::Holder;
use broker::share::window::{Limits, Window};
use protocol::{Mono, Offset, Rng};

const LIMITS: Limits = Limits {
    size: 100,
    delivery_count: 5,
    lock_duration_ms: 1_000,
    may_renew: true,
    has_dead_letters: false,
};

/// `log` has the base and end offset of each batch. Returns the first offset, end offset and delivery count
/// of each acquired range.
fn acquire(
    window: &mut Window,
    now: Mono,
    log: &[(i64, i64)],
    holder: u64,
    (records_max, is_exact): (i64, bool),
) -> Vec<(i64, i64, i16)> {
    let holder = Holder(holder);
    let bytes_max = u32::MAX;
    let demand =
        Demand { holder, records_max, is_exact, batch_size: 500, bytes_min: 0, bytes_max, is_first: true };
    let batches = log.iter().zip(0..).map(|(&(first, end), position)| BatchPosition {
        first: Offset(first),
        end: Offset(end),
        position,
        size: 1,
        producer: None,
        is_aborted: false,
    });
    let acquired =
        window.next_offset(&LIMITS).and_then(|from| window.acquire(now, from, batches, &demand, &LIMITS));
    acquired.into_iter().flat_map(|it| it.deliveries).map(|it| (it.first.0, it.end.0, it.count)).collect()
}

/// Each line of `script` is a command, optionally followed by `=>` and its expected result.
fn check(log: &[(i64, i64)], script: &str) {
    let mut window = Window::load(Offset(0), &[], &LIMITS);
    let mut now = Mono(0);
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (command, expected) = line.split_once("=>").unwrap_or((line, ""));
        let words: Vec<&str> = command.split_whitespace().collect();
        let number = |index: usize| words[index].parse::<i64>().expect("a number");
        let mut acknowledge = |kind| {
            let acknowledgement =
                Acknowledgement { first: Offset(number(2)), end: Offset(number(3) + 1), kind };
            let result = window.acknowledge(now, Holder(number(1) as u64), &[acknowledgement], &LIMITS);
            Vec::from_iter(result.err().map(|(error, _)| error.code().to_string()))
        };
        let mut found = Vec::new();
        match words[0] {
            "accept" => found = acknowledge(AcknowledgeType::Accept),
            "release" => found = acknowledge(AcknowledgeType::Release),
            "fetch" | "fetch-exactly" => {
                let deliveries =
                    acquire(&mut window, now, log, number(1) as u64, (number(2), words[0] != "fetch"));
                found.extend(
                    deliveries.iter().map(|(first, end, count)| format!("{first}-{}x{count}", end - 1)),
                );
            }
            "close" => _ = window.release_all(now, Holder(number(1) as u64), &LIMITS),
            "pass" => {
                now = now.after_ms(number(1));
                window.expire(now, &LIMITS);
            }
            "store" | "fail" => {
                let update = window.begin_write();
                if words[0] == "store" {
                    window.commit()
                } else {
                    window.roll_back()
                }
                if !expected.is_empty() {
                    found.push(format!("{}+{}", update.start, update.complete_count));
                    found.extend(update.batches.iter().map(|it| {
                        format!(
                            "{}-{}:{}x{}",
                            it.first_offset, it.last_offset, it.delivery_state, it.delivery_count
                        )
                    }));
                }
            }
            other => panic!("no such command: {other}"),
        }
        assert_eq!(found.join(" "), expected.trim(), "{line}");
        window.check();
    }
}

#[test]
fn failing_records_are_delivered_singly_and_archived_at_the_delivery_limit() {
    check(
        &[(0, 16), (16, 20)],
        "fetch 1 16 => 0-15x1
        release 1 0 15
        store
        fetch 1 16 => 0-15x2
        release 1 0 15
        store
        fetch 1 16 => 0-15x3
        release 1 0 15
        store
        fetch 1 500 => 0-7x4
        fetch 2 500 => 8-15x4
        release 1 0 7
        store
        fetch 1 500 => 0-0x5
        fetch 1 500 => 1-1x5
        accept 1 0 0
        release 1 1 1
        store => 0+2 0-0:2x5 1-1:4x5
        fetch 1 500 => 2-2x5",
    );
}

#[test]
fn one_acquired_record_blocks_the_in_flight_window() {
    check(
        &[(0, 90), (90, 110), (110, 120)],
        "fetch-exactly 1 500 => 0-99x1
        accept 1 1 99
        store => 0+99 1-99:2x1
        fetch 2 500 =>
        accept 1 0 0
        fetch 2 500 =>
        store => 0+100 0-0:2x1
        fetch 2 500 => 100-119x1",
    );
}

/// KAFKA-19953
#[test]
fn closing_a_session_frees_only_its_part_of_a_batch() {
    check(
        &[(0, 10)],
        "fetch-exactly 1 3 => 0-2x1
        fetch-exactly 2 3 => 3-5x1
        fetch-exactly 1 3 => 6-8x1
        close 1
        store => 0+0 0-2:0x1 6-8:0x1
        fetch 3 500 => 0-2x2 6-8x2 9-9x1
        accept 2 3 5",
    );
}

#[test]
fn offsets_that_compaction_has_removed_are_archived() {
    check(
        &[(5_000, 5_002), (5_010, 5_012)],
        "fetch 1 500 =>
        store => 0+5000 0-4999:4x0
        fetch 1 500 => 5000-5001x1 5010-5011x1
        accept 1 5000 5011 => 121
        store => 5000+8 5002-5009:4x0",
    );
}

#[test]
fn lock_expiry_repeats_a_release_that_was_rolled_back() {
    check(
        &[(0, 10)],
        "fetch 1 500 => 0-9x1
        close 1
        fail
        fetch 2 500 =>
        pass 0
        store => 0+0 0-9:0x1
        fetch 2 500 => 0-9x2",
    );
}

#[test]
fn random_share_operations_finish_every_offset_and_never_lock_it_for_two_members() {
    for seed in 0..200 {
        let rng = &mut Rng::new(seed);
        let mut log = vec![(0, 7)];
        for _ in 0..30 {
            let first = log[log.len() - 1].1 + if rng.one_in(5) { rng.below(20) as i64 } else { 0 };
            log.push((first, first + 1 + rng.below(20) as i64));
        }
        let mut window = Window::load(Offset(0), &[], &LIMITS);
        let mut now = Mono(0);
        let end = log[30].1;
        // For each offset: the delivery count, whether a terminal state is stored, and the lock holder.
        let mut model = vec![(0, false, None); end as usize];
        let mut writing = None;
        for step in 0.. {
            assert!(step < 100_000, "seed {seed} does not end");
            let holder = rng.below(3);
            match rng.below(8) {
                0..=2 => {
                    let demand = (1 + rng.below(40) as i64, rng.one_in(2));
                    for (first, end, count) in acquire(&mut window, now, &log, holder, demand) {
                        for offset in first..end {
                            assert!(
                                log.iter().any(|batch| (batch.0..batch.1).contains(&offset)),
                                "seed {seed}"
                            );
                            assert_eq!(model[offset as usize], (count - 1, false, None), "seed {seed}");
                            assert!(count <= LIMITS.delivery_count, "seed {seed}");
                            model[offset as usize] = (count, false, Some(holder));
                        }
                    }
                }
                3..=5 => {
                    let first = window.start().plus(rng.below(30) as i64);
                    let kinds = [AcknowledgeType::Accept, AcknowledgeType::Release, AcknowledgeType::Renew];
                    let end = first.plus(1 + rng.below(6) as i64);
                    let kind = kinds[rng.below(3) as usize];
                    if window
                        .acknowledge(now, Holder(holder), &[Acknowledgement { first, end, kind }], &LIMITS)
                        .is_ok()
                    {
                        assert!(
                            (first.0..end.0).all(|it| model[it as usize].2 == Some(holder)),
                            "seed {seed}"
                        );
                    }
                }
                6 => {
                    now = now.after_ms(rng.below(300) as i64);
                    window.expire(now, &LIMITS);
                }
                _ => match writing.take() {
                    None => writing = Some(window.begin_write()),
                    Some(_) if rng.one_in(4) => window.roll_back(),
                    Some(update) => {
                        window.commit();
                        for batch in update.batches {
                            for offset in batch.first_offset..=batch.last_offset {
                                model[offset as usize] =
                                    (batch.delivery_count, batch.delivery_state > 0, None);
                            }
                        }
                    }
                },
            }
            window.check();
            if window.start().0 == end {
                break;
            }
        }
        assert!(model.iter().all(|offset| offset.1), "seed {seed}");
    }
}
