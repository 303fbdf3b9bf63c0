//! Tests of clusters that consist of several real processes.

mod belonging;
mod chaos;
mod check;
mod churn;
mod clients;
mod conformance;
mod empty;
mod fake;
mod full_disk;
mod hidden;
mod isolated;
mod kill;
mod knowledge;
mod lan;
mod links;
mod lists;
mod mixed;
mod names;
mod own_writes;
mod partition;
mod raft;
mod ready;
mod removed;
mod spread;
pub(crate) mod trio;
mod watch;
mod workers;
