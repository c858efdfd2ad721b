//! `kafka-delegation-tokens.sh`: creates, renews, expires and describes delegation tokens. Dates are in UTC.

use protocol::client::create_delegation_token::{CreatableRenewers, CreateDelegationTokenRequest};
use protocol::client::describe_delegation_token::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest,
};
use protocol::client::expire_delegation_token::ExpireDelegationTokenRequest;
use protocol::client::renew_delegation_token::RenewDelegationTokenRequest;
use security::sasl::scram;
use security::token::password;

use crate::cli::options::{COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::calendar::{self, Parts};
use kafka_client::cluster::{self, Cluster, Route};
use kafka_client::failure::Exception;

pub static TOOL: Tool = Tool {
    name: "delegation-tokens",
    script: "kafka-delegation-tokens.sh",
    class: "DelegationTokenCommand",
    description: "Create, renew, expire and describe delegation tokens.",
    examples: &[
        "--bootstrap-server localhost:9092 --command-config app.properties --create --max-life-time-period -1",
        "--bootstrap-server localhost:9092 --command-config app.properties --describe --owner-principal User:app",
    ],
    grammar: Grammar::Flat,
    options: &[
        Opt::text(&["bootstrap-server"], "host:port,...", "Brokers to connect to."),
        COMMAND_CONFIG,
        Opt::flag(&["create"], "Issue a token, and print its id and HMAC."),
        Opt::flag(&["renew"], "Extend a token's validity."),
        Opt::flag(&["expire"], "Remove a token, or set when it expires."),
        Opt::flag(&["describe"], "Print the tokens that the caller may see, with their HMACs."),
        Opt::text(
            &["owner-principal"],
            "Type:name",
            "With --create: the owner, if not the caller. With --describe: only this user's tokens.",
        )
        .optional()
        .repeated(),
        Opt::text(
            &["renewer-principal"],
            "Type:name",
            "With --create: another user who may renew and expire the token.",
        )
        .optional()
        .repeated(),
        Opt::number(
            &["max-life-time-period"],
            "Long",
            "ms",
            "With --create: how long renewals are possible; -1 for the cluster's limit.",
        )
        .optional(),
        Opt::number(
            &["renew-time-period"],
            "Long",
            "ms",
            "With --renew: the validity from now; -1 for the cluster's limit.",
        )
        .optional(),
        Opt::number(
            &["expiry-time-period"],
            "Long",
            "ms",
            "With --expire: the validity from now; -1 removes the token.",
        )
        .optional(),
        Opt::text(&["hmac"], "base64", "With --renew and --expire: the token's HMAC.").optional(),
    ],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: false,
    run,
};

const HEADER: [&str; 8] =
    ["TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE"];

type Principal<'a> = (&'a str, &'a str);

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    if ["create", "renew", "expire", "describe"].into_iter().filter(|action| options.has(action)).count() != 1
    {
        let why = "Command must include exactly one action: --create, --renew, --expire or --describe";
        return Err(EarlyExit::Usage(why.to_owned()));
    }
    options.require(&["bootstrap-server", "command-config"])?;
    for (action, required) in [
        ("create", &["max-life-time-period"][..]),
        ("renew", &["hmac", "renew-time-period"]),
        ("expire", &["hmac", "expiry-time-period"]),
    ] {
        if options.has(action) {
            options.require(required)?;
        }
    }
    options.exclude("create", &["hmac", "renew-time-period", "expiry-time-period"])?;
    options.exclude(
        "renew",
        &["renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"],
    )?;
    options.exclude("expire", &["max-life-time-period", "renew-time-period", "owner-principal"])?;
    options
        .exclude("describe", &["renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"])?;
    let cluster = &mut options.cluster()?;
    if options.has("create") {
        create(cluster, options, streams)?;
    } else if options.has("describe") {
        describe(cluster, options, streams)?;
    } else {
        set_expiry(cluster, options, streams)?;
    }
    Ok(0)
}

fn create(cluster: &mut Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let renewers = principals(options, "renewer-principal")?;
    let max_lifetime_ms = period_ms(options, "max-life-time-period")?;
    let listed = list(renewers.iter().copied());
    writeln!(
        streams.out,
        "Calling create token operation with renewers :{listed} , max-life-time-period :{max_lifetime_ms}"
    )?;
    let owner = principals(options, "owner-principal")?.first().copied();
    let renewer = |&(kind, name): &Principal<'_>| CreatableRenewers {
        principal_type: kind.to_owned().into(),
        principal_name: name.to_owned().into(),
    };
    let request = CreateDelegationTokenRequest {
        owner_principal_type: Some(owner.unwrap_or_default().0.into()),
        owner_principal_name: Some(owner.unwrap_or_default().1.into()),
        renewers: renewers.iter().map(renewer).collect(),
        max_lifetime_ms,
    };
    let created = cluster.call("createDelegationToken", Route::Any, |connection| {
        let token = connection.call_highest(&request)?;
        cluster::checked(token.error_code, None)?;
        Ok([
            token.token_id.to_string(),
            password(&token.hmac),
            format!("{}:{}", token.principal_type, token.principal_name),
            format!("{}:{}", token.token_requester_principal_type, token.token_requester_principal_name),
            listed.clone(),
            date(token.issue_timestamp_ms),
            date(token.expiry_timestamp_ms),
            date(token.max_timestamp_ms),
        ])
    });
    let row = created.map_err(Exception::executed)?;
    writeln!(streams.out, "Created delegation token with tokenId : {}", row[0])?;
    print_table(&[row], streams)
}

/// `--renew` and `--expire`.
fn set_expiry(cluster: &mut Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let is_renewal = options.has("renew");
    let (action, option) =
        if is_renewal { ("renew", "renew-time-period") } else { ("expire", "expiry-time-period") };
    let text = options.value("hmac").unwrap_or_default();
    let period_ms = period_ms(options, option)?;
    writeln!(
        streams.out,
        "Calling {action} token operation with hmac :{text} , {action}-time-period :{period_ms}"
    )?;
    let hmac = scram::decode(text).ok_or_else(|| Exception::argument("--hmac is not valid base64"))?;
    let call = if is_renewal { "renewDelegationToken" } else { "expireDelegationToken" };
    let expiry = cluster.call(call, Route::Any, |connection| {
        let hmac = hmac.as_slice().into();
        let (code, expiry) = if is_renewal {
            let response =
                connection.call_highest(&RenewDelegationTokenRequest { hmac, renew_period_ms: period_ms })?;
            (response.error_code, response.expiry_timestamp_ms)
        } else {
            let request = ExpireDelegationTokenRequest { hmac, expiry_time_period_ms: period_ms };
            let response = connection.call_highest(&request)?;
            (response.error_code, response.expiry_timestamp_ms)
        };
        cluster::checked(code, None).map(|()| expiry)
    });
    let expiry = date(expiry.map_err(Exception::executed)?);
    Ok(write!(streams.out, "Completed {action} operation. New expiry date : {expiry}")?)
}

fn describe(cluster: &mut Cluster, options: &Options, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let owners = principals(options, "owner-principal")?;
    if owners.is_empty() {
        writeln!(streams.out, "Calling describe token operation for current user.")?;
    } else {
        writeln!(
            streams.out,
            "Calling describe token operation for owners: {}",
            list(owners.iter().copied())
        )?;
    }
    let owners = owners.iter().map(|&(kind, name)| DescribeDelegationTokenOwner {
        principal_type: kind.into(),
        principal_name: name.into(),
    });
    // An empty list would match no token.
    let request = DescribeDelegationTokenRequest { owners: (owners.len() > 0).then(|| owners.collect()) };
    let described = cluster.call("describeDelegationToken", Route::Any, |connection| {
        let response = connection.call_highest(&request)?;
        cluster::checked(response.error_code, None)?;
        let rows = response.tokens.iter().map(|token| {
            [
                token.token_id.to_string(),
                password(&token.hmac),
                format!("{}:{}", token.principal_type, token.principal_name),
                format!("{}:{}", token.token_requester_principal_type, token.token_requester_principal_name),
                list(token.renewers.iter().map(|it| (&*it.principal_type, &*it.principal_name))),
                date(token.issue_timestamp),
                date(token.expiry_timestamp),
                date(token.max_timestamp),
            ]
        });
        Ok(rows.collect::<Vec<_>>())
    });
    let rows = described.map_err(Exception::executed)?;
    write!(streams.out, "Total number of tokens : {}", rows.len())?;
    print_table(&rows, streams)
}

fn principals<'a>(options: &'a Options, option: &str) -> Result<Vec<Principal<'a>>, Exception> {
    let texts = options.values(option).iter().map(|text| text.trim());
    texts
        .map(|text| {
            text.split_once(':').ok_or_else(|| {
                Exception::argument(format!(
                    "expected a string in format principalType:principalName but got {text}"
                ))
            })
        })
        .collect()
}

fn period_ms(options: &Options, option: &str) -> Result<i64, EarlyExit> {
    options
        .number(option)?
        .ok_or_else(|| EarlyExit::Usage(format!("--{option} needs a number of milliseconds")))
}

fn list<'a>(principals: impl Iterator<Item = Principal<'a>>) -> String {
    format!("[{}]", principals.map(|(kind, name)| format!("{kind}:{name}")).collect::<Vec<_>>().join(", "))
}

fn date(ms: i64) -> String {
    let Parts { year, month, day, hour, minute, .. } = calendar::parts(ms);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}")
}

fn print_table(rows: &[[String; 8]], streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    for [id, hmac, owner, requester, renewers, issued, expires, max] in
        [HEADER.map(String::from)].iter().chain(rows)
    {
        writeln!(
            streams.out,
            "\n{id:15} {hmac:30} {owner:15} {requester:15} {renewers:25} {issued:15} {expires:15} {max:15}"
        )?;
    }
    Ok(())
}
