//! Runs openraft's own test suite on the log and the state machine, and tests their additional features.

use openraft::StorageError;
use openraft::testing::{StoreBuilder, Suite};

use super::simulation::Wire;
use super::*;
use crate::consensus::types::Config;

struct Builder(Durability);

/// Holds the resources of a test and releases them at the end.
struct Guard {
    commit: Commit,
    _dir: tempfile::TempDir,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.commit.stop();
    }
}

/// Creates the environment of a Raft instance. Its network reaches no other nodes.
pub(super) fn base(registry: Arc<Registry>, apply: impl Apply, raft_log: RaftLog) -> Base {
    let transport = Arc::new(Wire(Arc::default(), address(1)));
    let network = Network::new(transport, Arc::new(Members::alone(member(1))), 1, Duration::ZERO);
    let config = Arc::new(raft_config(&Options::new("")).unwrap());
    Base {
        id: 1,
        outcomes: Default::default(),
        apply: Arc::new(apply),
        registry,
        raft_log: AsyncRaftLog::new(raft_log, Arc::default()),
        network,
        config,
        dir: "".into(),
        has_replaced_rows: Arc::default(),
    }
}

impl StoreBuilder<Config, Log, StateMachine, Guard> for Builder {
    async fn build(&self) -> Result<(Guard, Log, StateMachine), StorageError<Id>> {
        let dir = tempfile::tempdir().unwrap();
        let (registry, commit, _) = start_store(&dir.path().join("data"), Durability::Off);
        let raft_log = RaftLog::open(&dir.path().join("raft"), self.0, 0).unwrap();
        let content = raft_log.content().clone();
        let base = base(registry, commit.clone(), raft_log);
        let log = Log::open(base.raft_log.clone(), &content).unwrap();
        let machine = StateMachine::open(&base, Arc::default(), true, false).await.unwrap();
        Ok((Guard { commit, _dir: dir }, log, machine))
    }
}

#[test]
fn the_openraft_suite_passes_on_disk() {
    Suite::test_all(Builder(Durability::Synced)).unwrap();
}

#[test]
fn the_openraft_suite_passes_in_memory() {
    Suite::test_all(Builder(Durability::Off)).unwrap();
}

#[tokio::test]
async fn no_command_of_an_entry_is_applied_twice() {
    use crate::consensus::entry::{CommandOutcome, EncodedCommand};
    use crate::model::account::{AccountChange, PasswordHash};
    use openraft::storage::RaftStateMachine;

    let dir = tempfile::tempdir().unwrap();
    let (registry, commit, _) = start_store(&dir.path().join("data"), Durability::Off);
    let base = base(registry.clone(), commit.clone(), RaftLog::open(dir.path(), Durability::Off, 0).unwrap());
    let open = || StateMachine::open(&base, Arc::default(), false, false);
    let grant = Command::Account(AccountChange::Grant { role: "r".into(), user: "u".into() });
    let add = Command::Account(AccountChange::AddUser { user: "u".into(), hash: PasswordHash("h".into()) });
    let commands = [&grant, &add].map(|command| EncodedCommand::of(command).unwrap());
    let entry = || levels::entry_with(commands.to_vec());

    let outcomes = open().await.unwrap().apply([entry()]).await.unwrap();
    assert!(
        matches!(&outcomes[..], [one] if matches!(&one[..], [CommandOutcome::Failed(..), CommandOutcome::Done])),
        "{outcomes:?}"
    );
    let (last, _) = open().await.unwrap().applied_state().await.unwrap();
    assert_eq!(last, Some(entry().log_id), "it is known after a restart");
    // Simulate a crash in the middle of a log entry. The command that was refused must not be repeated, although it
    // would succeed now.
    let text = registry.settings().agreed().unwrap();
    let mut position: serde_json::Value = serde_json::from_str(&text).unwrap();
    position["last"] = serde_json::Value::Null;
    position["ahead"] = 1.into();
    commit.run_agreed(Command::Nothing, position.to_string().into()).await.unwrap().await.unwrap();
    open().await.unwrap().apply([entry()]).await.unwrap();
    assert_eq!(registry.settings().roles(), []);
    // The log is empty, so the stored position belongs to a previous log and must be ignored.
    let mut other = StateMachine::open(&base, Arc::default(), true, false).await.unwrap();
    assert_eq!(other.applied_state().await.unwrap().0, None);
    commit.stop();
}

#[tokio::test]
async fn a_write_waits_until_the_disk_works_again() {
    use crate::store::raft_log::RaftLogUpdate;
    let dir = tempfile::tempdir().unwrap();
    let mut raft_log = RaftLog::open(dir.path(), Durability::Synced, 0).unwrap();
    raft_log.break_disk();
    let raft_log = AsyncRaftLog::new(raft_log, Arc::default());
    let put = |number: u64| RaftLogUpdate { put: vec![(number, [7].into())], ..RaftLogUpdate::default() };
    let since = Instant::now();
    raft_log.write(put(1)).await.unwrap();
    assert!(since.elapsed() > Duration::from_millis(150), "it was healed before it was said to be written");
    raft_log.write(put(2)).await.unwrap();
    raft_log.close().await;
    assert!(raft_log.write(put(3)).await.is_err(), "closed");
    let again = RaftLog::open(dir.path(), Durability::Synced, 0).unwrap();
    assert_eq!(again.content().entries.keys().copied().collect::<Vec<_>>(), [1, 2]);
}
