//! The store that `server.properties` describes: `remote.log.storage.manager.class.name` picks the layout,
//! and the keys under `rsm.config.` are read as that class reads them.
//!
//! Reading loads keys and credentials, but changes no file and sends no request.

use std::path::PathBuf;
use std::time::Duration;

use metadata::config::Props;
use metadata::config::settings::Settings;
use metadata::config::static_config::StaticConfig;
use object_store::path::Path;

use crate::backend::{Folder, Target, Timeouts, azure, google, s3};
use crate::layout::{Aiven, Compression, CustomField, Layout, PREFIX_LEN_MAX};
use crate::options::Options;
use crate::rsa::KeyRing;

pub const AIVEN_CLASS: &str = "io.aiven.kafka.tieredstorage.RemoteStorageManager";
pub const LOCAL_CLASS: &str = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";
const NO_OP_CLASS: &str = "org.apache.kafka.server.log.remote.storage.NoOpRemoteStorageManager";
const CLASS_KEY: &str = "remote.log.storage.manager.class.name";

/// S3's minimum.
pub(crate) const PART_SIZE_MIN: usize = 5 << 20;
const PART_SIZE_DEFAULT: usize = 8 << 20;
const CACHE_BYTES_MIN: u64 = 8 << 20;

pub struct Config {
    /// `None` for Kafka's no-op storage manager class, which stores nothing.
    pub(crate) place: Option<Place>,
    pub(crate) limits: Limits,
}

pub(crate) struct Place {
    pub layout: Layout,
    pub target: Target,
    pub timeouts: Timeouts,
    pub part_size: usize,
    /// The cache size. With `None` it is a fraction of the node's memory.
    pub cache_bytes: Option<u64>,
    pub upload_bytes_per_second: u64,
    pub masked_prefix: Option<String>,
    pub is_delete_enabled: bool,
}

/// The settings that can change at run time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    pub copy_bytes_per_second: u64,
    pub fetch_bytes_per_second: u64,
    pub copies_count: u32,
}

impl Limits {
    #[must_use]
    pub fn read(settings: &Settings) -> Self {
        let rate = |key: &str| settings.read::<i64>(key).unsigned_abs();
        Self {
            copy_bytes_per_second: rate("remote.log.manager.copy.max.bytes.per.second"),
            fetch_bytes_per_second: rate("remote.log.manager.fetch.max.bytes.per.second"),
            copies_count: settings.read::<i32>("remote.log.manager.copier.thread.pool.size").clamp(1, 4096)
                as u32,
        }
    }
}

impl Config {
    /// `None` if tiered storage is off, or the node is no broker.
    pub fn read(config: &StaticConfig) -> Result<Option<Self>, String> {
        let variables = std::env::vars_os();
        let utf8 =
            variables.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Self::read_in(config, &utf8.collect())
    }

    /// Like [`Self::read`], with the variables that choose the credentials and the proxy.
    pub fn read_in(config: &StaticConfig, environment: &Props) -> Result<Option<Self>, String> {
        let Some(class) = Class::read(config)? else { return Ok(None) };
        let settings = config.settings();
        let prefix = settings.text("remote.log.storage.manager.impl.prefix").unwrap_or_default();
        let options = Options::new(config.originals(), &prefix);
        let place = match class {
            Class::Aiven => Some(aiven(&options, environment)?),
            Class::Local => Some(local(&options, &config.node.log_dirs)?),
            Class::NoOp => None,
        };
        Ok(Some(Self { place, limits: Limits::read(settings) }))
    }

    /// The part of [`Self::read`] that needs no file, secret or variable.
    pub fn check_class(config: &StaticConfig) -> Result<(), String> {
        Class::read(config).map(drop)
    }
}

enum Class {
    Aiven,
    Local,
    NoOp,
}

impl Class {
    fn read(config: &StaticConfig) -> Result<Option<Self>, String> {
        let settings = config.settings();
        if !config.node.is_broker || !settings.read::<bool>("remote.log.storage.system.enable") {
            return Ok(None);
        }
        let built_in = format!("built in are {AIVEN_CLASS} and {LOCAL_CLASS}");
        match settings.text(CLASS_KEY).as_deref() {
            Some(AIVEN_CLASS) => Ok(Some(Self::Aiven)),
            Some(LOCAL_CLASS) => Ok(Some(Self::Local)),
            Some(NO_OP_CLASS) => Ok(Some(Self::NoOp)),
            Some(class) => Err(format!("{CLASS_KEY}: {class} cannot be loaded; {built_in}")),
            None => Err(format!("{CLASS_KEY}: must be set for tiered storage; {built_in}")),
        }
    }
}

impl Place {
    fn new(layout: Layout, target: Target, options: &Options<'_>) -> Result<Self, String> {
        // Ignore the size if it is for the plugin's disk cache, since this cache is in memory, or if it is
        // -1, which means no limit.
        let is_on_disk =
            options.text("fetch.chunk.cache.class").is_some_and(|it| it.ends_with("DiskChunkCache"));
        let size =
            options.number("fetch.chunk.cache.size", -1..=i64::MAX)?.filter(|size| *size > 0 && !is_on_disk);
        Ok(Self {
            layout,
            target,
            timeouts: Timeouts::default(),
            part_size: PART_SIZE_DEFAULT,
            cache_bytes: size.map(|size| size.unsigned_abs().clamp(CACHE_BYTES_MIN, 1 << 40)),
            upload_bytes_per_second: u64::MAX,
            masked_prefix: None,
            is_delete_enabled: true,
        })
    }
}

fn local(options: &Options<'_>, log_dirs: &[String]) -> Result<Place, String> {
    let dir = match (options.text("dir"), log_dirs.first()) {
        (Some(dir), _) => PathBuf::from(dir),
        // Default to a folder next to the log dir. Kafka uses a temporary folder instead, and loses the
        // segments at the next start.
        (None, Some(log_dir)) => PathBuf::from(format!("{}-remote", log_dir.trim_end_matches('/'))),
        (None, None) => return Err(options.error("dir", "must be set")),
    };
    let folder = Folder::shared_with_kafka(dir.join("kafka-tiered-storage"));
    let mut place = Place::new(Layout::Local, Target::Folder(folder), options)?;
    place.is_delete_enabled = options.flag("delete.enable")?.unwrap_or(true);
    Ok(place)
}

fn aiven(options: &Options<'_>, environment: &Props) -> Result<Place, String> {
    if options.text("segment.format").is_some_and(|format| !format.eq_ignore_ascii_case("kafka")) {
        return Err(options.error("segment.format", "only kafka is supported"));
    }
    let storage = options.under("storage.");
    if storage.text("proxy.host").is_some() {
        return Err(storage.error("proxy.host", "a SOCKS proxy is not supported"));
    }
    let layout = aiven_layout(options)?;
    let is_masked = options.flag("key.prefix.mask")? == Some(true) && !layout.prefix.is_empty();
    let masked_prefix = is_masked.then(|| layout.prefix.clone());
    let class = storage.required("backend.class")?;
    let target = match class.strip_prefix("io.aiven.kafka.tieredstorage.storage.") {
        Some("s3.S3Storage") => Target::Bucket(s3::client(&storage, environment)?),
        Some("gcs.GcsStorage") => Target::Bucket(google::client(&storage, environment)?),
        Some("azure.AzureBlobStorage") => Target::Bucket(azure::client(&storage, environment)?),
        Some("filesystem.FileSystemStorage") => {
            Target::Folder(Folder::existing(storage.required("root")?.into()))
        }
        _ => {
            let cause =
                "built in are the plugin's S3Storage, GcsStorage, AzureBlobStorage and FileSystemStorage";
            return Err(storage.error("backend.class", format_args!("{class} cannot be loaded; {cause}")));
        }
    };
    let mut place = Place::new(Layout::Aiven(layout), target, options)?;
    place.masked_prefix = masked_prefix;
    if let Some(rate) = options.number("upload.rate.limit.bytes.per.second", 1..=i64::MAX)? {
        place.upload_bytes_per_second = rate.unsigned_abs();
    }
    if let Some(size) =
        storage.number("s3.multipart.upload.part.size", PART_SIZE_MIN as i64..=i32::MAX.into())?
    {
        place.part_size = size as usize;
    }
    let duration = |key: &str| {
        storage.number(key, 1..=i64::MAX).map(|ms| ms.map(|ms| Duration::from_millis(ms.unsigned_abs())))
    };
    place.timeouts = Timeouts {
        call: duration("s3.api.call.timeout")?,
        attempt: duration("s3.api.call.attempt.timeout")?,
    };
    Ok(place)
}

fn aiven_layout(options: &Options<'_>) -> Result<Aiven, String> {
    let prefix = options.text("key.prefix").unwrap_or_default();
    if prefix.starts_with('/') || Path::parse(format!("{prefix}topic")).is_err() {
        let cause = "must not start with a slash, or contain an empty part, `.`, `..` or a control character";
        return Err(options.error("key.prefix", cause));
    }
    if prefix.len() > PREFIX_LEN_MAX {
        return Err(
            options.error("key.prefix", format_args!("must not be longer than {PREFIX_LEN_MAX} bytes"))
        );
    }
    let chunk_size = options.number("chunk.size", 1..=i64::from(i32::MAX / 2))?;
    let chunk_size =
        chunk_size.ok_or_else(|| options.error("chunk.size", "must be set; 4194304 is advised"))?;
    let compression =
        match (options.flag("compression.enabled")?, options.flag("compression.heuristic.enabled")?) {
            (Some(true), Some(true)) => Compression::UnlessCompressed,
            (Some(true), _) => Compression::Always,
            (_, Some(true)) => {
                return Err(options.error("compression.heuristic.enabled", "needs compression.enabled=true"));
            }
            _ => Compression::Never,
        };
    const FIELDS_KEY: &str = "custom.metadata.fields.include";
    let field = |name: &str| {
        CustomField::named(name)
            .ok_or_else(|| options.error(FIELDS_KEY, "may list REMOTE_SIZE, OBJECT_PREFIX and OBJECT_KEY"))
    };
    Ok(Aiven {
        prefix: prefix.to_owned(),
        chunk_size: chunk_size as u32,
        compression,
        keys: KeyRing::read(&options.under("encryption."))?,
        custom_fields: options.list(FIELDS_KEY).map(field).collect::<Result<_, _>>()?,
    })
}
