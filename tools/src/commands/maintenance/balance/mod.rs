//! `corelog cluster balance` and `decommission`: the command line of `kafka_client::balance`.

mod output;
mod run;

use super::{MILLISECONDS, tool, within};
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Streams, Tool};
use kafka_client::balance::{
    Admin, Driver, INTERVALS_COUNT, MinIsrCheck, SavedPlan, Settings, Snapshot, Task,
};
use kafka_client::calendar;
use kafka_client::cluster::Cluster;
use kafka_client::failure::Exception;
use planner::Move;
use protocol::ErrorCode;
use std::time::{Duration, Instant};

const THROTTLE: Opt = Opt::number(
    &["throttle"],
    "Long",
    "bytes/s",
    "Replication rate of each broker for the moves. A rate that is already set is kept. Defaults to 31457280.",
);
const MOVES: Opt = Opt::number(
    &["moves-per-broker"],
    "Integer",
    "count",
    "Copies that a broker sends or receives at a time. Defaults to 2.",
);
const DISK_LIMIT: Opt = Opt::number(
    &["disk-limit"],
    "Integer",
    "percent",
    "No move fills a disk past this; 100 means no limit. Defaults to 80.",
);
const CANCEL_AFTER: Opt = Opt::number(
    &["cancel-after"],
    "Long",
    "ms",
    "Cancel a move whose target broker has been down this long. Defaults to 300000.",
);
const TIMEOUT: Opt =
    Opt::number(&["timeout"], "Long", "ms", "Stop waiting after this time. By default there is no limit.");
const ALLOW_RACK_LOSS: Opt =
    Opt::flag(&["allow-rack-loss"], "Empty a running broker even if its partitions are then in fewer racks.");

const MEASURE_MS_DEFAULT: u64 = 10_000;

pub static BALANCE: Tool = tool(
    "cluster balance",
    "Repair failed disks, full disks and rack placement, even out replicas and leaders, and level load.\n\
     Prints the plan, and changes nothing without --execute. After Ctrl-C or a crash, run it again to continue. \
     The exit code is 1 if a goal cannot be reached, 2 after --timeout and 130 after Ctrl-C.",
    &[
        "--bootstrap-server localhost:9092",
        "--bootstrap-server localhost:9092 --execute",
        "--bootstrap-server localhost:9092 --save-plan plan.json",
        "--bootstrap-server localhost:9092 --execute --plan plan.json",
    ],
    &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Opt::flag(&["execute"], "Move replicas. Without --plan, it plans anew, also while it runs."),
        Opt::text(&["save-plan"], "file", "Save the plan that is printed, for --plan."),
        Opt::text(
            &["plan"],
            "file",
            "Check this saved plan, and with --execute make exactly its moves. Fails if its partitions, the \
             brokers or their log dirs have changed, or a move no longer fits.",
        ),
        Opt::flag(
            &["cancel"],
            "Cancel the moves in flight and remove their throttles. Moves of other tools go on.",
        ),
        Opt::number(
            &["load-margin"],
            "Integer",
            "percent",
            "Move for load only if a broker is this far above the mean. Defaults to 20.",
        ),
        Opt::number(
            &["measure"],
            "Long",
            "ms",
            "Measure traffic for this long before planning; 0 levels only disk usage. Defaults to 10000.",
        ),
        Opt::flag(&["no-load"], "Even out only the counts of replicas and leaders."),
        ALLOW_RACK_LOSS,
        THROTTLE,
        MOVES,
        DISK_LIMIT,
        CANCEL_AFTER,
        TIMEOUT,
    ],
    run_balance,
);
pub static DECOMMISSION: Tool = tool(
    "cluster decommission",
    "Move every replica off a broker, and unregister it once it is stopped.\n\
     After Ctrl-C or a crash, run it again to continue. The exit code is 1 if the broker cannot be emptied, 2 \
     after --timeout and 130 after Ctrl-C.",
    &["--bootstrap-server localhost:9092 --broker 4"],
    &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Opt::text(&["broker"], "ids", "Required. Id of the broker, or several with commas."),
        Opt::flag(&["dry-run"], "Only print the plan."),
        Opt::flag(&["no-wait"], "Exit when the broker is empty, instead of waiting for it to be stopped."),
        Opt::flag(&["cancel"], "Keep the broker: cancel the moves in flight and lift its cordon."),
        Opt::text(
            &["owner"],
            "name",
            "For scripts: if this run begins the decommission, record it in the cluster-wide config \
             corelog.moves.owner/ID/NAME, which lasts until the broker is in use again.",
        ),
        ALLOW_RACK_LOSS,
        THROTTLE,
        MOVES,
        DISK_LIMIT,
        CANCEL_AFTER,
        TIMEOUT,
    ],
    run_decommission,
);

fn run_balance(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server"])?;
    options.exclude("cancel", &["execute", "plan", "save-plan"])?;
    options.exclude("save-plan", &["execute", "plan"])?;
    options.exclude("no-load", &["load-margin", "measure"])?;
    if let Some(path) = options.value("plan") {
        return follow(path, options, streams);
    }
    match (options.has("cancel"), options.has("execute")) {
        (true, _) => execute(Task::Cancel(Vec::new()), options, streams),
        (_, true) => execute(Task::Balance, options, streams),
        _ => preview(Task::Balance, options, streams),
    }
}

fn run_decommission(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server", "broker"])?;
    options.exclude("cancel", &["dry-run", "no-wait", "owner"])?;
    let ids = options.values("broker").iter().flat_map(|list| given::list(list));
    let ids: Option<Vec<i32>> = ids.map(|id| id.trim().parse().ok().filter(|id| *id >= 0)).collect();
    let mut ids =
        ids.ok_or_else(|| EarlyExit::Usage("--broker takes broker ids, such as 4 or 4,5.".into()))?;
    ids.sort_unstable();
    ids.dedup();
    match (options.has("cancel"), options.has("dry-run")) {
        (true, _) => execute(Task::Cancel(ids), options, streams),
        (_, true) => preview(Task::Decommission(ids), options, streams),
        _ => execute(Task::Decommission(ids), options, streams),
    }
}

fn preview(task: Task, options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let mut driver = driver(&task, options)?;
    let window = window(&task, options)?;
    let mut cluster = options.cluster()?;
    let snapshot = measure(&mut driver, &mut cluster, window, streams)?;
    check_brokers(&task, &snapshot)?;
    let denials = cluster.denials()?;
    let path = options.has_if_known("save-plan").then(|| options.value("save-plan")).flatten();
    let plan = match path {
        Some(_) => driver.plan_first_stage(&snapshot, &denials),
        None => driver.plan(&snapshot, &denials),
    };
    output::moves(&plan.moves, streams)?;
    output::load(&plan, &snapshot, streams)?;
    warn_of_min_isr(&mut cluster, plan.moves.iter().chain(&plan.later), streams)?;
    let mut problems = output::problems_of(&plan, &snapshot);
    let has_work = !plan.moves.is_empty() || plan.elections > 0 || !snapshot.record.moves.is_empty();
    problems.extend(denials.problem().filter(|_| task != Task::Balance || has_work));
    output::problems(&problems, streams);
    if let Some(path) = path {
        SavedPlan::new(cluster.id()?, &snapshot, &plan, driver.settings.goals.disk_percent_max)?
            .save(path)?;
        writeln!(streams.out, "Nothing was changed. To make these moves, use --execute --plan {path:?}.")?;
    } else if task == Task::Balance && has_work {
        writeln!(
            streams.out,
            "Nothing was changed. --execute plans anew and moves replicas; --save-plan FILE keeps a plan to \
             run as it is."
        )?;
    }
    Ok(u8::from(!problems.is_empty()))
}

fn execute(task: Task, options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let driver = driver(&task, options)?;
    let window = window(&task, options)?;
    let mut run = prepare(driver, options)?;
    let snapshot = measure(&mut run.driver, &mut run.cluster, window, streams)?;
    check_brokers(&task, &snapshot)?;
    run.success = output::success(&task, &snapshot);
    if !matches!(task, Task::Cancel(_)) {
        let plan = run.driver.plan(&snapshot, &run.cluster.denials()?);
        output::load(&plan, &snapshot, streams)?;
        run.printer.on_warned(&plan.warnings);
        run.printer.problems(&output::problems_of(&plan, &snapshot), streams);
    }
    run.claims_balance = task == Task::Balance;
    run.finish(streams)
}

/// Checks a saved plan and prints the moves that are left of it, and with `--execute` makes them.
fn follow(path: &str, options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let mut driver = driver(&Task::Balance, options)?;
    let saved = SavedPlan::load(path)?;
    if !options.has("disk-limit") {
        driver.settings.set_disk_limit(saved.disk_percent_max);
    }
    for name in ["load-margin", "measure", "no-load", "allow-rack-loss"].iter().filter(|it| options.has(it)) {
        streams.note(&format!("--{name} has no effect on a saved plan.\n"));
    }
    let mut run = prepare(driver, options)?;
    let id = run.cluster.id()?;
    if id != saved.cluster_id {
        let why = format!("The plan is for cluster {:?}, and this is {id:?}.", saved.cluster_id);
        return Err(Exception::terse(format!("{why} Nothing was changed.")).into());
    }
    let left = saved.check(&Snapshot::read(&mut run.cluster)?, run.driver.settings.goals.disk_percent_max)?;
    output::moves(&left, streams)?;
    writeln!(streams.out, "Moves in the plan: {}. Not started yet: {}.", saved.moves.len(), left.len())?;
    if !options.has("execute") {
        warn_of_min_isr(&mut run.cluster, &left, streams)?;
        writeln!(streams.out, "Nothing was changed. The plan still applies; add --execute to carry it out.")?;
        return Ok(0);
    }
    let sequel = if saved.is_partial { " It was partial, so plan again." } else { "" };
    run.success = format!("The saved plan is carried out.{sequel}");
    run.driver.follow(saved);
    run.finish(streams)
}

fn prepare(driver: Driver, options: &Options) -> Result<run::Run, EarlyExit> {
    let timeout = within(options, "timeout", MILLISECONDS, 0..=LONG_MAX)?.map(Duration::from_millis);
    // The bootstrap server may be the broker that is stopped, so all brokers serve as such.
    let mut cluster = options.cluster()?;
    let servers: Vec<String> =
        cluster.nodes()?.iter().map(|node| format!("{}:{}", node.host, node.port)).collect();
    Ok(run::Run {
        cluster: cluster.fork(&servers),
        driver,
        success: String::new(),
        claims_balance: false,
        printer: output::Printer::default(),
        timeout,
        awaits_stop: !options.has_if_known("no-wait"),
    })
}

fn warn_of_min_isr<'a>(
    cluster: &mut Cluster,
    moves: impl IntoIterator<Item = &'a Move>,
    streams: &mut Streams<'_>,
) -> Result<(), Exception> {
    let mut min_isr = MinIsrCheck::default();
    for planned in moves {
        match min_isr.warning(cluster, planned) {
            Ok(Some(warning)) => streams.note(&format!("{warning}.\n")),
            Err(error) if !error.is(ErrorCode::UnknownTopicOrPartition) => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// For how long traffic is measured.
fn window(task: &Task, options: &Options) -> Result<Duration, EarlyExit> {
    if *task != Task::Balance || options.has("no-load") {
        return Ok(Duration::ZERO);
    }
    let ms = within(options, "measure", MILLISECONDS, 0..=86_400_000)?;
    Ok(Duration::from_millis(ms.unwrap_or(MEASURE_MS_DEFAULT)))
}

/// Returns the last snapshot.
fn measure(
    driver: &mut Driver,
    cluster: &mut Cluster,
    window: Duration,
    streams: &mut Streams<'_>,
) -> Result<Snapshot, Exception> {
    let start = Instant::now();
    let mut snapshot = Snapshot::read(cluster)?;
    if !window.is_zero() {
        streams.note(&format!("Measuring traffic for {} s.\n", window.as_secs_f64()));
        driver.measure(cluster, &snapshot, start.elapsed().as_millis() as u64);
        for _ in 0..INTERVALS_COUNT {
            std::thread::sleep(window / INTERVALS_COUNT as u32);
            snapshot = Snapshot::read(cluster)?;
            driver.measure(cluster, &snapshot, start.elapsed().as_millis() as u64);
        }
    }
    if let count @ 1.. = driver.bursts_count() {
        streams.note(&format!(
            "Partitions with a single burst of writes, which is shown but not levelled: {count}. A longer \
             --measure levels bursts that recur.\n"
        ));
    }
    driver.maybe_measure_space(cluster, &snapshot, 0);
    Ok(snapshot)
}

fn check_brokers(task: &Task, snapshot: &Snapshot) -> Result<(), Exception> {
    let (Task::Decommission(ids) | Task::Cancel(ids)) = task else { return Ok(()) };
    let Some(id) = ids.iter().find(|id| snapshot.is_unknown(**id)) else { return Ok(()) };
    let registered = output::list(&Vec::from_iter(snapshot.brokers.keys().copied()));
    Err(Exception::terse(format!("The cluster has no broker {id}, only {registered}. Nothing was changed.")))
}

const LONG_MAX: u64 = i64::MAX.unsigned_abs();

fn driver(task: &Task, options: &Options) -> Result<Driver, EarlyExit> {
    let mut settings = Settings::default();
    if let Some(rate) = within(options, "throttle", "a number of bytes per second", 1..=LONG_MAX)? {
        settings.throttle_bytes_per_second = rate;
    }
    if let Some(count) = within(options, "moves-per-broker", "a number of copies", 1..=1000)? {
        settings.moves_per_broker_max = count as usize;
    }
    if let Some(ms) = within(options, "cancel-after", MILLISECONDS, 0..=LONG_MAX)? {
        settings.cancel_after_ms = ms;
    }
    if let Some(percent) = within(options, "disk-limit", "a percentage", 10..=100)? {
        settings.set_disk_limit(percent as u8);
    }
    settings.goals.allow_rack_loss = options.has("allow-rack-loss");
    if options.has_if_known("no-load") {
        settings.goals.load_margin_percent = None;
    } else if options.has_if_known("load-margin") {
        let percent = within(options, "load-margin", "a percentage", 1..=1000)?;
        settings.goals.load_margin_percent = percent.map(|percent| percent as u16);
    }
    if options.has_if_known("owner") {
        let is_name =
            |name: &&str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        let name = options.value("owner").filter(is_name);
        let wrong = || EarlyExit::Usage("--owner takes letters, digits and hyphens.".into());
        settings.owner = Some(name.ok_or_else(wrong)?.to_owned());
    }
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let name = format!("{}-pid{}-{:x}", host.trim(), std::process::id(), calendar::now() & 0xff_ffff);
    Ok(Driver::new(&name, task.clone(), settings))
}
