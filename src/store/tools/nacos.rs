//! Reads the persistent data of a Nacos server from the folder `data/naming` in its home (`spec/service-api.md` 5,
//! `spec/persistent.md` 1).
//!
//! Each file in that folder holds one record of the form `{"key":..., "value":..., "timestamp":0}`. A record describes
//! a service with its clusters, the persistent instances of a service, or the switches. Namespaces, users and roles are
//! not there, because Nacos keeps them in its database.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::error::{Error, Result};
use crate::model::settings::{Setting, SettingKey, Switches};
use crate::model::{
    ClusterKey, ClusterSettings, GROUP_SEPARATOR, HealthChecker, Metadata, Row, ServiceKey, ServiceSettings, encoding,
};
use crate::wire::datum::{self, EPHEMERAL};
use crate::wire::{checker, metadata, selector};

const SERVICE: &str = "com.alibaba.nacos.naming.domains.meta.";
const INSTANCES: &str = "com.alibaba.nacos.naming.iplist.";
const SWITCHES: &str = "00-00---000-NACOS_SWITCH_DOMAIN-000---00-00";
/// Maximum size in bytes of a data file of Nacos that can be imported. Each file holds one record, for example a
/// service, and is much smaller.
const MAX_FILE_BYTES: u64 = 256 << 20;
/// The import searches for files in subfolders down to this depth.
const MAX_DEPTH: usize = 3;

/// A note that is printed after an import from Nacos. The console can't list all imported services until the namespaces
/// have been created again.
pub(super) const NO_NAMESPACE_NAMES: &str = "\
the names of namespaces are not in that folder, because Nacos keeps them in its database: create the namespaces again, \
with the same ids\n";

/// A callback that receives each row and the file from which it comes. The file is named in error messages.
pub(super) type Take<'a> = dyn FnMut(Row, &dyn fmt::Display) -> Result<()> + 'a;

#[derive(Deserialize)]
struct Record<'a> {
    key: String,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServiceRecord<'a> {
    #[serde(default)]
    protect_threshold: f32,
    #[serde(borrow)]
    metadata: Option<&'a RawValue>,
    #[serde(borrow)]
    selector: Option<&'a RawValue>,
    #[serde(borrow, default)]
    cluster_map: BTreeMap<String, ClusterRecord<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClusterRecord<'a> {
    #[serde(borrow)]
    health_checker: Option<&'a RawValue>,
    /// The port for health checks. Nacos also writes a field `defaultCheckPort`, which is always 80 and has no effect.
    #[serde(rename = "defCkport")]
    check_port: Option<i32>,
    #[serde(rename = "useIPPort4Check")]
    use_instance_port: Option<bool>,
    #[serde(borrow)]
    metadata: Option<&'a RawValue>,
}

/// Reads all records in the data folder of a Nacos server. `path` may be the home folder of Nacos, or one of the
/// folders `data/naming` and `data/naming/data` in it.
///
/// # Errors
/// [`Error::Input`] when a file is invalid or no record is found.
pub(super) fn read(path: &Path, take: &mut Take<'_>) -> Result<()> {
    let data = ["data/naming/data", "data", ""].into_iter().map(|below| path.join(below)).find(|path| path.is_dir());
    let data = data.unwrap_or_else(|| path.to_owned());
    let (mut files, mut services, mut named) = (Vec::new(), HashSet::new(), BTreeMap::new());
    collect(&data, MAX_DEPTH, &mut files)?;
    if files.is_empty() {
        return Err(Error::Input(format!("there is no record of Nacos below {}", path.display())));
    }
    files.sort();
    for file in files {
        let text = text_of(&file)?;
        let wrong = |what: &dyn fmt::Display| Error::Input(format!("{}: {what}", file.display()));
        let record: Record<'_> = serde_json::from_str(&text).map_err(|error| wrong(&error))?;
        let value = record.value.map(RawValue::get).ok_or_else(|| wrong(&"the record has no value"))?;
        let place = file.display();
        if record.key.strip_prefix(SERVICE) == Some(SWITCHES) {
            let switches: Switches = serde_json::from_str(value).map_err(|error| wrong(&error))?;
            let setting = Setting::Switches(Box::new(switches));
            take(Row::Setting(SettingKey::Switches, Some(Arc::new(setting))), &place)?;
        } else if let Some(name) = record.key.strip_prefix(SERVICE) {
            let key = service_key(name).ok_or_else(|| wrong(&"the key has no ## or no @@"))?;
            for row in service_rows(&key, value).map_err(|what| wrong(&what))? {
                take(row, &place)?;
            }
            services.insert(key);
        } else if let Some(name) = record.key.strip_prefix(INSTANCES).filter(|_| !record.key.starts_with(EPHEMERAL)) {
            let key = service_key(name).ok_or_else(|| wrong(&"the key has no ## or no @@"))?;
            for (key, instance) in datum::import_list(&key, value).map_err(|what| wrong(&what))? {
                take(Row::Instance(key, Some(Arc::new(instance))), &place)?;
            }
            named.insert(key, file.clone());
        } else {
            return Err(wrong(&format_args!("unknown key {}", record.key.escape_debug())));
        }
    }
    // For some services, Nacos has stored the instances but no settings. Give these services the default settings.
    for (key, file) in named.into_iter().filter(|(key, _)| !services.contains(key)) {
        take(Row::Service(key, Some(Arc::default())), &file.display())?;
    }
    Ok(())
}

fn collect(folder: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<()> {
    let unreadable = |error| Error::Input(format!("{} can't be read: {error}", folder.display()));
    for entry in fs::read_dir(folder).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        let is_record = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("com.alibaba.nacos."));
        if path.is_dir() && depth > 0 {
            collect(&path, depth - 1, files)?;
        } else if is_record {
            files.push(path);
        }
    }
    Ok(())
}

fn text_of(path: &Path) -> Result<String> {
    let unreadable = |error: &dyn fmt::Display| Error::Input(format!("{} can't be read: {error}", path.display()));
    let text = File::open(path).and_then(|file| encoding::read_text(file, MAX_FILE_BYTES));
    text.map_err(|error| unreadable(&error))
}

/// Parses a service name of the form `NAMESPACE##GROUP@@NAME`.
fn service_key(text: &str) -> Option<ServiceKey> {
    let (namespace, name) = text.split_once("##")?;
    name.contains(GROUP_SEPARATOR).then(|| ServiceKey::new(namespace, name))
}

/// Converts the record of a service to rows: one for the service and one for each of its clusters.
fn service_rows(key: &ServiceKey, text: &str) -> Result<Vec<Row>, String> {
    let record: ServiceRecord<'_> = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let mut rows = vec![Row::Service(key.clone(), Some(Arc::new(service_settings(&record)?)))];
    for (name, cluster) in record.cluster_map {
        let key = ClusterKey { service: key.clone(), name: name.into() };
        rows.push(Row::Cluster(key, Some(Arc::new(cluster_settings(&cluster)?))));
    }
    Ok(rows)
}

/// Reads the settings of a service from the JSON that Nacos 1.4 writes.
pub(crate) fn nacos_service(json: &str) -> Result<ServiceSettings, String> {
    service_settings(&serde_json::from_str(json).map_err(|error| error.to_string())?)
}

/// Reads the settings of a cluster from the JSON that Nacos 1.4 writes.
pub(crate) fn nacos_cluster(json: &str) -> Result<ClusterSettings, String> {
    cluster_settings(&serde_json::from_str(json).map_err(|error| error.to_string())?)
}

fn service_settings(record: &ServiceRecord<'_>) -> Result<ServiceSettings, String> {
    let selector = record.selector.map_or("", RawValue::get);
    Ok(ServiceSettings {
        protect_threshold: record.protect_threshold,
        metadata: metadata_of(record.metadata)?.unwrap_or_default(),
        selector: if selector == "null" { Default::default() } else { selector::parse(selector).map_err(message)? },
    })
}

fn cluster_settings(record: &ClusterRecord<'_>) -> Result<ClusterSettings, String> {
    let default = ClusterSettings::default();
    let checker = record.health_checker.map(RawValue::get).filter(|text| *text != "null");
    // Nacos checks nothing with a type that it doesn't know.
    let parse = |text| checker::parse_known(text).map(|known| known.unwrap_or(HealthChecker::None));
    Ok(ClusterSettings {
        checker: checker.map_or(Ok(default.checker), parse).map_err(message)?,
        check_port: record.check_port.unwrap_or(default.check_port),
        use_instance_port: record.use_instance_port.unwrap_or(default.use_instance_port),
        metadata: metadata_of(record.metadata)?.unwrap_or_default(),
    })
}

fn metadata_of(text: Option<&RawValue>) -> Result<Option<Metadata>, String> {
    text.map_or(Ok(None), |text| metadata::parse(text.get()).map_err(message))
}

fn message(error: Error) -> String {
    error.message().to_owned()
}
