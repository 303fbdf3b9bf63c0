//! Lists the parts of Nacos 3 that nacre doesn't have, so that their callers hear more than "not found".

use super::is_at_or_below;

/// A path that stands for all below it, and what a caller is told about it.
pub(crate) const LEFT_OUT: [(&str, &str); 10] = [
    ("/v3/admin/ai", NO_AI),
    ("/v3/client/ai", NO_AI),
    ("/v3/console/ai", NO_AI),
    ("/v3/console/copilot", "nacre has no AI assistant"),
    ("/v3/admin/core/plugin", NO_PLUGINS),
    ("/v3/console/plugin", NO_PLUGINS),
    ("/v3/admin/cs/capacity", "nacre has no quotas for namespaces or groups, only nacre.configurations.quota-bytes"),
    ("/v3/admin/cs/metrics", "nacre doesn't ask clients for their caches; /v3/admin/cs/listener shows what they have"),
    ("/v3/admin/cs/ops/derby", "nacre has no SQL database; /v3/admin/cs/config/import takes an SQL dump"),
    ("/v3/admin/ns/client/distro", "nacre has no owners for clients, only for services"),
];
const NO_PLUGINS: &str = "nacre has no plugins";
const NO_AI: &str = "nacre has no registry for AI tools (MCP servers, agents, prompts and skills)";

/// Returns why there is no route at `path`, if it belongs to a part that is left out.
pub(in crate::http) fn reason(path: &str) -> Option<&'static str> {
    LEFT_OUT.iter().find(|(parent, _)| is_at_or_below(path, parent)).map(|(_, reason)| *reason)
}
