//! Handles requests to `/v3/console/server`, by which a console or a script asks what to expect of this node
//! (`spec/config-service-2x.md` 9).

use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::v2;

/// Handles `GET state`: answers with facts about this node. As in Nacos, all values are texts, and there is no envelope.
pub(in crate::http) fn state(call: &Call<'_>) -> Result<Step> {
    let app = call.app;
    // Each kind of authentication protects the console API.
    let needs_login = app.auth.has_logins().to_string();
    let mut facts = super::facts(call);
    facts.extend([
        ("auth_enabled", Some(needs_login.clone())),
        ("login_page_enabled", Some(needs_login)),
        // A node creates its first admin itself.
        ("auth_admin_request", Some(false.to_string())),
        ("console_ui_enabled", Some(true.to_string())),
        ("server_port", Some(app.port.to_string())),
        ("config_retention_days", Some(app.configurations.settings.history_days.to_string())),
    ]);
    Step::json(crate::wire::json::to_vec(&facts))
}

/// Handles `GET announcement` and `GET guide`. Nacos reads these texts from files, and answers `null` without the file.
/// A node has no such files.
pub(in crate::http) fn notice(call: &Call<'_>) -> Result<Step> {
    match call.params.optional("language", "zh-CN") {
        "zh-CN" | "en-US" => v2::answer(b"null"),
        _ => Err(Error::Input("language must be zh-CN or en-US".into())),
    }
}
