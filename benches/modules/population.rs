//! Test data for the benchmarks: services and instances like those that real clients register.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use nacre::Durability;
use nacre::internals::model::{Instance, InstanceKey, Metadata, Row, ServiceKey};
use nacre::internals::store::{Options, Store};
use tempfile::TempDir;

/// Number of instances in each service.
pub(crate) const SIZE: usize = 10;

/// Returns the key of instance `number`. The number decides about the IP address.
pub(crate) fn key(service: &ServiceKey, number: usize) -> InstanceKey {
    let [_, a, b, c] = (number as u32).to_be_bytes();
    InstanceKey {
        service: service.clone(),
        cluster: "DEFAULT".into(),
        ip: format!("10.{a}.{b}.{c}").into(),
        port: 8080,
        ephemeral: true,
    }
}

/// Returns the key of service `number`.
pub(crate) fn service(number: usize) -> ServiceKey {
    ServiceKey::new("public", &format!("DEFAULT_GROUP@@orders-{number:06}"))
}

/// Returns an instance whose metadata contains `version`.
pub(crate) fn instance(version: usize) -> Arc<Instance> {
    let pairs =
        [("preserved.register.source".to_owned(), "SPRING_CLOUD".to_owned()), ("version".into(), version.to_string())];
    Arc::new(Instance { metadata: Some(pairs.into_iter().collect::<Metadata>()), ..Instance::default() })
}

/// Returns the store's rows for `count` instances. Each service has [`SIZE`] instances.
pub(crate) fn rows(count: usize, version: usize) -> Vec<Row> {
    let instance = instance(version);
    (0..count)
        .collect::<Vec<_>>()
        .chunks(SIZE)
        .flat_map(|numbers| {
            let service = service(numbers[0] / SIZE);
            numbers
                .iter()
                .map(|number| Row::Instance(key(&service, *number), Some(instance.clone())))
                .collect::<Vec<_>>()
        })
        .collect()
}

pub(crate) fn now_ms() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_millis() as u64
}

/// Creates a temporary folder in cargo's target folder. The system's folder for temporary files may be in memory, where
/// the speed of the disk can't be measured.
pub(crate) fn folder() -> TempDir {
    let place = env!("CARGO_TARGET_TMPDIR");
    std::fs::create_dir_all(place).unwrap();
    tempfile::Builder::new().prefix("modules-").tempdir_in(place).unwrap()
}

/// Opens the store in `folder`. Returns the store and the number of rows that were read from it.
pub(crate) fn open(folder: &Path, durability: Durability) -> (Store, usize) {
    open_with(Options { durability, ..Options::new(folder) })
}

/// Opens a store with these options. Returns the store and the number of rows that were read from it.
pub(crate) fn open_with(options: Options) -> (Store, usize) {
    let mut count = 0;
    let (mut store, report) = Store::open(options, now_ms(), &mut |rows| count += rows.len(), &|_| ()).unwrap();
    assert_eq!(report.damage, None);
    store.start_generation(&mut std::iter::empty()).unwrap();
    (store, count)
}
