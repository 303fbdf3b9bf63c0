//! Runs real nodes with the default settings on small disks, and writes several times as much as fits.
//!
//! The run has four quarters and an encore of the same size. In the first quarter and in the encore, nodes are killed
//! during their compactions and snapshots. In between they keep running, so that growing memory would show.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::{ScopedJoinHandle, scope, sleep};
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::load::Load;
use crate::servers::{self, Server};
use crate::{MIB, Result};

const LARGEST_TEXT: usize = 8 * MIB;
/// These files exist during a compaction, and while a snapshot is being made or received.
const COPY_MARKS: [&str; 2] = ["data/compacting", "data/protocol/raft/naming_persistent_service/snapshot.new"];
/// A quarter and the encore each have at most this many kills of each kind.
const KILLS: usize = 6;
/// A killed node may need this long to restore its data, and again to catch up.
const START_LIMIT: Duration = Duration::from_secs(180);
/// A run that fails shows this many lines of each log.
const SHOWN_LINES: usize = 200;
/// The peaks of the last quarter may exceed those of the second by this factor, because they depend on chance. Above all,
/// the allocator keeps freed memory for a second, which is a third of the resident memory under this load.
const TOLERANCE: f64 = 1.1;

pub(crate) struct Size {
    pub(crate) nodes: usize,
    pub(crate) disk_bytes: usize,
    /// The size of all texts of the four quarters.
    pub(crate) text_bytes: usize,
    /// Whether the run is long enough to compare its quarters.
    pub(crate) is_full: bool,
}

/// A file system in memory, which is unmounted when this value is dropped.
struct Disk(PathBuf);

impl Disk {
    fn mount(path: PathBuf, bytes: usize) -> Result<Self> {
        fs::create_dir_all(&path).map_err(|error| error.to_string())?;
        let mount =
            Command::new("mount").args(["-t", "tmpfs", "-o", &format!("size={bytes}"), "nacre"]).arg(&path).output();
        let mount = mount.map_err(|error| error.to_string())?;
        mount.status.success().then(|| Self(path)).ok_or_else(|| String::from_utf8_lossy(&mount.stderr).trim().into())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        if !Command::new("umount").arg("-l").arg(&self.0).status().is_ok_and(|status| status.success()) {
            eprintln!("{} is still mounted", self.0.display());
        }
    }
}

/// The highest values of any node during a quarter in bytes, and the kills that have hit each kind of copy.
#[derive(Debug, Clone, Copy, Default)]
struct Quarter {
    /// The data folder without the journal, which takes what is left.
    disk: usize,
    memory: usize,
    live: usize,
    kills: [usize; 2],
}

pub(crate) fn measure(size: &Size) -> Result<()> {
    let mut nodes: Vec<Server> = (0..size.nodes).map(|_| servers::stopped()).collect();
    let homes: Vec<PathBuf> = nodes.iter().map(Server::home).collect();
    let _disks =
        match homes.iter().map(|home| Disk::mount(home.join("data"), size.disk_bytes)).collect::<Result<Vec<_>>>() {
            Ok(disks) => disks,
            Err(why) if size.is_full => return Err(format!("a small disk can't be mounted: {why}")),
            Err(why) => {
                println!("SKIPPED: the long run of {} nodes: {why}", size.nodes);
                return Ok(());
            }
        };
    servers::start_all(&mut nodes);
    let load =
        &*Box::leak(Box::new(Load { addresses: nodes.iter().map(Server::address).collect(), ..Load::default() }));
    let (began, largest) = (Instant::now(), LARGEST_TEXT.min(size.disk_bytes / 128));
    let quarters = scope(|scope| {
        let publishers = [1, 2].map(|publisher| scope.spawn(move || load.publish(publisher, largest)));
        let churn = [true, false].map(|is_ephemeral| scope.spawn(move || load.churn(is_ephemeral)));
        let threads: Vec<_> = publishers.into_iter().chain(churn).collect();
        let quarters = watch(size, &homes, &mut nodes, load, &threads);
        load.is_over.store(true, Relaxed);
        threads.into_iter().try_for_each(|thread| thread.join().unwrap()).and(quarters)
    });
    let judged = quarters.and_then(|quarters| judge(size, load, &quarters, began.elapsed()));
    judged.inspect_err(|_| nodes.iter().for_each(show_log))
}

fn show_log(node: &Server) {
    let log = node.whole_log();
    let lines: Vec<&str> = log.lines().collect();
    eprintln!("{}:\n{}", node.address(), lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n"));
}

/// A member that has just started says that it is ready while it still catches up.
fn wait_until_ready(node: &Server) -> Result<()> {
    let (began, mut client) = (Instant::now(), Client::new(node.address()));
    while metric(node, "nacre_raft_caught_up ") == Some(0)
        || !client.get("/nacos/v1/console/health/readiness").is_ok_and(|answer| answer.status == 200)
    {
        if began.elapsed() > START_LIMIT {
            return Err(format!("{} doesn't become ready", node.address()));
        }
        sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Samples and kills the nodes until all texts are published, or one of the `threads` has failed.
fn watch(
    size: &Size,
    homes: &[PathBuf],
    nodes: &mut [Server],
    load: &Load,
    threads: &[ScopedJoinHandle<'_, Result<()>>],
) -> Result<[Quarter; 5]> {
    let (mut quarters, mut random) = ([Quarter::default(); 5], fastrand::Rng::with_seed(1));
    let (mut next_kill, mut next_metrics) = (0, Instant::now());
    while !threads.iter().any(ScopedJoinHandle::is_finished) {
        let published = load.published_bytes.load(Relaxed);
        let number = published * 4 / size.text_bytes;
        let Some(quarter) = quarters.get_mut(number) else { break };
        let asks = Instant::now() >= next_metrics;
        for (home, node) in homes.iter().zip(nodes.iter_mut()) {
            let journal = fs::metadata(home.join("data/journal.db")).map_or(0, |file| file.len() as usize);
            quarter.disk = quarter.disk.max(taken(&home.join("data")).saturating_sub(journal));
            quarter.memory = quarter.memory.max((node.memory_kib("VmRSS") as usize) << 10);
            if asks {
                quarter.live = quarter.live.max(metric(node, "nacre_store_live_bytes ").unwrap_or_default());
                next_metrics = Instant::now() + Duration::from_millis(200);
            }
            let copy = COPY_MARKS.iter().position(|mark| home.join(mark).exists());
            let is_due =
                |kind: &usize| number.is_multiple_of(4) && published >= next_kill && quarter.kills[*kind] < KILLS;
            if let Some(kind) = copy.filter(|kind| is_due(kind) && random.u8(..4) == 0) {
                load.disturbances.fetch_add(1, Relaxed);
                node.kill9();
                quarter.kills[kind] += usize::from(home.join(COPY_MARKS[kind]).exists());
                node.spawn();
                node.wait_ready_within(START_LIMIT).and_then(|()| wait_until_ready(node))?;
                load.disturbances.fetch_add(1, Relaxed);
                // Every second kill may hit the same copy again.
                next_kill = published + quarter.kills[kind] % 2 * size.text_bytes / 64;
            }
        }
        sleep(Duration::from_millis(if size.is_full { 25 } else { 3 }));
    }
    Ok(quarters)
}

/// Returns the bytes in use on the file system at `path`. They include open files that have no name.
fn taken(path: &Path) -> usize {
    let disk = rustix::fs::statvfs(path).unwrap();
    ((disk.f_blocks - disk.f_bfree) * disk.f_frsize) as usize
}

fn metric(node: &Server, name: &str) -> Option<usize> {
    let page = Client::new(node.address()).get("/nacos/actuator/prometheus").ok()?.text();
    Some(page.lines().find_map(|line| line.strip_prefix(name))?.parse::<f64>().ok()? as usize)
}

fn judge(size: &Size, load: &Load, quarters: &[Quarter; 5], took: Duration) -> Result<()> {
    let [published, registrations, repeated] =
        [&load.published_bytes, &load.registrations, &load.repeated].map(|count| count.load(Relaxed));
    println!(
        "disk: {} node(s) on {} MiB took {} MiB of texts and {registrations} registrations in {took:.0?}; nothing was \
         refused or lost, and {repeated} requests were repeated because of kills",
        size.nodes,
        size.disk_bytes / MIB,
        published / MIB
    );
    println!("| quarter | live MiB | disk MiB | memory MiB | kills in compactions, snapshots |");
    for (name, Quarter { disk, memory, live, kills }) in ["1", "2", "3", "4", "encore"].iter().zip(quarters) {
        println!("| {name} | {} | {} | {} | {kills:?} |", live / MIB, disk / MIB, memory / MIB);
    }
    let (live, shares) = (quarters.iter().map(|one| one.live).max().unwrap(), if size.nodes == 1 { 3 } else { 5 });
    if quarters.iter().any(|one| one.disk > shares * live + 100 * MIB) {
        return Err(format!("a folder has taken more than {shares} times its live data plus 100 MiB"));
    }
    let ([first, second, _, last, encore], grew) = (quarters, |then, now| now as f64 > then as f64 * TOLERANCE);
    if size.is_full && (grew(second.disk, last.disk) || grew(second.memory, last.memory)) {
        return Err("the disk or the memory has grown from the second quarter to the last".to_owned());
    }
    if size.is_full && first.kills[0] + encore.kills[0] == 0 {
        return Err("no kill has hit a compaction".to_owned());
    }
    Ok(())
}
