//! Keeps the released functions of the commands and of the load generator that the program doesn't call.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::config::flags::*;
use crate::error::Result;
use crate::measure::{self, loadgen::client::Server, loadgen::fleet::Fleet, loadgen::fleet::RequestKind};
use crate::model::verdict::Verdict;
use crate::node::leave_password;

impl StoreCommand {
    /// Returns where the data of the node are, and the file to export to or to import from.
    pub fn paths(&self) -> Result<(DataFlags, Option<PathBuf>), String> {
        self.paths_with(None)
    }
}

/// Runs `nacre bench` without the flags of the part `lightness`.
pub fn bench(flags: &BenchFlags) -> Result<Verdict> {
    measure::bench::run_with(flags, &LightnessFlags::default())
}

/// Runs `nacre drill` without the flags of the drill for configurations.
pub fn drill(flags: &DrillFlags) -> Result<Verdict> {
    measure::drill::run_with(flags, &ConfigDrillFlags::default())
}

/// Runs `nacre load` without the flags of the scenarios for configurations.
pub fn load(flags: &LoadFlags) -> Result<Verdict> {
    measure::load::run_with(flags, &ConfigLoadFlags::default())
}

/// Gives `user` a new password when the node next starts, and returns it. An empty `password` stands for a random one.
pub fn set_password(data_dir: &Path, user: &str, password: &str) -> Result<String> {
    leave_password(data_dir, user, password, None).map(|left| left.password)
}

impl Server {
    /// Returns the URL of the server, such as `http://127.0.0.1:8848/nacos`.
    pub fn url(&self) -> String {
        format!("http://{}{}", self.host, self.context)
    }
}

impl Fleet {
    /// Returns the type and the content of a gRPC request, as the Java client 2.5 sends it.
    pub fn grpc_request(&self, kind: RequestKind, number: u32) -> (&'static str, Value) {
        let (name, json) = self.grpc_text(kind, number);
        (name, serde_json::from_str(&json).unwrap_or_default())
    }
}
