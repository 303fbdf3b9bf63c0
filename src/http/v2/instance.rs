//! Handles requests to `/v2/ns/instance`, `/v2/ns/catalog` and `/v2/ns/health`.

use super::{answer, confirm, confirm_or, handle, lacks};
use crate::api::instances::lists::{self, ListForm};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::ns::{catalog, health, instance};
use crate::http::reply::{Failure, Reply};
use crate::push::list::host;
use crate::wire::answer::check_hosts;
use crate::wire::instance::Host;
use crate::wire::v2::{self as shape, HostJson};

/// The parameters that name an instance. Without `clusterName`, a new instance goes to the cluster `DEFAULT`, and an
/// existing one may be in any cluster.
pub(in crate::http) const ADDRESS: [&str; 3] = ["serviceName", "ip", "port"];

/// Handles `POST instance`: registers an instance.
pub(crate) fn register(call: &Call<'_>) -> Result<Step> {
    confirm(call, &ADDRESS, instance::register)
}

/// Handles `DELETE instance`: removes an instance. The answer is the same if the instance doesn't exist.
pub(crate) fn deregister(call: &Call<'_>) -> Result<Step> {
    confirm(call, &ADDRESS, instance::deregister)
}

/// Handles `PUT instance`: changes the given properties of an instance and keeps all others. Nacos also resets the
/// weight and `enabled` if the request doesn't contain them.
pub(crate) fn update(call: &Call<'_>) -> Result<Step> {
    confirm(call, &ADDRESS, instance::patch)
}

/// Handles `PATCH instance`, which does the same as [`update`]. As in Nacos, it answers with a plain `ok`.
pub(in crate::http) fn patch(call: &Call<'_>) -> Result<Step> {
    lacks(call, &ADDRESS).map_or_else(|| instance::patch(call), Ok)
}

/// Handles `GET instance`: answers with the properties of one instance.
pub(crate) fn detail(call: &Call<'_>) -> Result<Step> {
    handle(call, &ADDRESS, |call| show(call, shape::instance))
}

/// Answers with the instance that a request names. `print` also gets the name of the service with its group.
pub(in crate::http) fn show(call: &Call<'_>, print: fn(&Host<'_>, &str) -> Vec<u8>) -> Result<Step> {
    match instance::named_instance(call) {
        Ok((named, slot)) => answer(&print(&host(&(slot.clone(), slot.shown())), &named.name)),
        Err(Error::Refused(text)) => Ok(Step::Answer(Reply::failure(Failure::NotFound, &text))),
        Err(error) => Err(error),
    }
}

/// Handles `GET catalog/instances`: answers with one page of the instances of a service, including disabled ones. As in
/// Nacos, `healthyOnly=false` selects the unhealthy instances, and `enabledOnly=false` the disabled ones.
pub(in crate::http) fn catalog(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName", "pageNo", "pageSize"], |call| {
        let (named, page_no, page_size) = (call.service()?, call.integer("pageNo")?, call.integer("pageSize")?);
        let (healthy, enabled) = (flag(call, "healthyOnly")?, flag(call, "enabledOnly")?);
        let mut all = call.find(&named)?.map(|one| lists::list(&one, "")).unwrap_or_default();
        all.retain(|(_, one)| healthy != Some(!one.healthy) && enabled != Some(!one.enabled));
        let page = all.get(catalog::cut(page_no.max(1).into(), page_size.into(), all.len())?).unwrap_or_default();
        check_hosts(0, &named.name, page.iter().map(host))?;
        let page: Vec<_> = page.iter().map(|one| HostJson::of(host(one), &named.name)).collect();
        answer(&shape::catalog(&page, all.len()))
    })
}

/// Reads a boolean parameter. A blank one counts as missing, and an unknown word is an error.
pub(in crate::http) fn flag(call: &Call<'_>, name: &str) -> Result<Option<bool>> {
    call.params.given(name).map(|_| call.boolean(name, false)).transpose()
}

/// Handles `GET instance/list`: answers with the instances of a service. If the service doesn't exist, the list is
/// empty. Unlike in Nacos, a client can't subscribe to changes by this request.
pub(crate) fn list(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName"], |call| list_of(call, ListForm::V2))
}

/// Answers with the instances of a service in the given form.
pub(in crate::http) fn list_of(call: &Call<'_>, form: ListForm) -> Result<Step> {
    let healthy_only = call.word("healthyOnly").unwrap_or(false);
    let clusters = call.params.optional("clusterName", "");
    let service = call.service()?.key();
    let list = lists::since_2x(call.app, (call.admitted()?, || call.asker()), &service, form, healthy_only, clusters)?;
    Ok(Step::Answer(list.with_text(|pieces| Reply::success_of(&pieces))))
}

/// Handles `PUT health` and `PUT health/instance`: marks an instance as healthy or unhealthy.
pub(crate) fn set_health(call: &Call<'_>) -> Result<Step> {
    confirm_or(Failure::HealthNotSet, call, &["healthy", "serviceName", "ip", "port"], health::set)
}
