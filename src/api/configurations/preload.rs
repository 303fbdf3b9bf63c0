//! Fills an empty node or cluster with the texts of `--preload`, as its first change set.
//!
//! The newest change set is never removed, so a node is filled only once, even if somebody removes all its texts later.
//! Several members of a new cluster may try at once. The guard of the change set lets one of them win.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::publish::{Checks, Publisher};
use super::{change_sets, plan, shared};
use crate::api::current::is_current;
use crate::api::guard::is_overtaken;
use crate::api::{Admitted, App, values};
use crate::error::Result;
use crate::model::Row;
use crate::model::configuration::{Record, RecordKey};
use crate::wire::change_set::{Options, Origin};
use crate::wire::source::{Choice, Source};

/// The history shows this user for the change set.
const AUTHOR: &str = "nacre --preload";
/// A member looks this often whether its cluster can take the texts, and tries again this long after a failure.
const LOOK: Duration = Duration::from_millis(100);
const RETRY: Duration = Duration::from_secs(2);

/// The texts for an empty node.
#[derive(Clone)]
pub(crate) struct Preload {
    pub(crate) path: String,
    pub(crate) source: Source,
}

/// Whether the node has anything that a client or an operator has given it. The first administrator doesn't count, nor
/// do pieces and values that an interrupted attempt has left. A new cluster may get instances before it can agree on anything.
pub(crate) fn has_data(app: &App) -> bool {
    let is_given = |row: &Row| match row {
        Row::Setting(..) => !row.is_of_first_admin(),
        Row::Configuration(_, Some(Record::Value(value))) => value.modified.user.as_deref() != Some(AUTHOR),
        Row::Configuration(key, _) => !matches!(key, RecordKey::Piece(..)),
        Row::Instance(..) | Row::Service(..) | Row::Cluster(..) | Row::Subscription(..) | Row::Maintenance(..) => true,
    };
    !app.has_group() && app.registry.instance_count() > 0 || app.registry.agreed_rows().iter().any(is_given)
}

/// Returns why the node serves no configurations yet, if it is waiting for its first ones.
pub(in crate::api) fn obstacle(app: &App) -> Option<String> {
    shared(app).awaits_preload.load(Ordering::Acquire).then(|| "the texts of --preload are not stored yet".to_owned())
}

/// Returns the work that fills a new cluster. This member is not ready until that work has ended well. A source that
/// can't be read only matters if the cluster turns out to be empty.
pub(crate) fn of_cluster(app: Arc<App>, preload: Result<Preload>) -> impl Future<Output = Result<()>> {
    shared(&app).awaits_preload.store(true, Ordering::Release);
    async move {
        loop {
            if !is_current(&app).await {
                tokio::time::sleep(LOOK).await;
            } else if has_data(&app) {
                tracing::info!("--preload is not used here, because the cluster has data");
                break;
            } else {
                match fill(&app, preload.clone()?).await {
                    Ok(()) => break,
                    // Another member may have been faster, and its texts may have filled the quota.
                    Err(error) if error.is_refusal() && is_current(&app).await && !has_data(&app) => return Err(error),
                    Err(error) if error.is_refusal() || is_overtaken(&error) => {}
                    Err(error) => {
                        tracing::warn!(%error, "the cluster can't be filled yet; trying again");
                        tokio::time::sleep(RETRY).await;
                    }
                }
            }
        }
        shared(&app).awaits_preload.store(false, Ordering::Release);
        Ok(())
    }
}

/// Stores the texts. In a cluster, [`of_cluster`] does this.
pub(crate) async fn fill(app: &Arc<App>, Preload { path, mut source }: Preload) -> Result<()> {
    let own = Ipv4Addr::LOCALHOST.into();
    let admitted = Admitted::of_node(AUTHOR).at(own);
    let by = Publisher {
        admitted,
        peer: own,
        address: own,
        named_user: Some(AUTHOR.into()),
        checks: Checks::Preload,
        goes_back: false,
        seen: None,
    };
    values::change::preload(app, &by, &std::mem::take(&mut source.values)).await?;
    let options = Options {
        message: path.chars().take(200).collect(),
        keep_existing: true,
        is_preload: true,
        ..Options::default()
    };
    let (node, admitted) = (Arc::clone(app), by.admitted.clone());
    let work = move || plan::make(&node, &admitted, Origin::Texts(source.into()), Choice::default(), &options);
    let plan = change_sets::carry_out(app, &by, shared(app).workers.run(own, work).await??).await?;
    plan.remarks.iter().for_each(|remark| tracing::warn!("--preload: {}", crate::error::one_line(remark)));
    for entry in &plan.entries {
        entry.warnings.iter().for_each(|warning| tracing::warn!("--preload: {}: {warning}", entry.name()));
    }
    tracing::info!(path, configurations = plan.entries.len(), "the texts of --preload are stored");
    Ok(())
}
