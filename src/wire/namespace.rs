//! Prints namespaces as JSON for the console (`spec/operator-api.md` 7).

use serde::Serialize;

use super::configuration::Api;
use super::json;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::settings::Namespace;

/// A namespace as JSON. Its quota is constant, because nacre has one quota for all namespaces.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct NamespaceJson<'a> {
    namespace: &'a str,
    namespace_show_name: &'a str,
    quota: u16,
    config_count: usize,
    #[serde(rename = "type")]
    namespace_type: u8,
    /// The description of the namespace. A list of namespaces doesn't contain this field. In the answer about a single
    /// namespace, a missing description is printed as `null`.
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace_desc: Option<Option<&'a str>>,
}

impl<'a> NamespaceJson<'a> {
    /// Returns the public namespace, which always exists. Its id is the empty text.
    fn public(name: &'a str) -> Self {
        Self {
            namespace: "",
            namespace_show_name: name,
            quota: 200,
            config_count: 0,
            namespace_type: 0,
            namespace_desc: None,
        }
    }

    /// Returns a namespace that an operator has created.
    fn created(id: &'a str, namespace: &'a Namespace) -> Self {
        Self { namespace: id, namespace_type: 2, ..Self::public(&namespace.name) }
    }
}

/// Returns the list of namespaces as JSON. It begins with the public namespace. The others are those that operators
/// have created, given as pairs of an id and a namespace. `count` returns the number of configurations for an id.
pub(crate) fn list<'a>(
    created: impl IntoIterator<Item = (&'a str, &'a Namespace)>,
    count: impl Fn(&str) -> usize,
) -> Vec<u8> {
    let mut all = vec![NamespaceJson::public("public")];
    all.extend(created.into_iter().map(|(id, namespace)| NamespaceJson::created(id, namespace)));
    all.iter_mut().for_each(|one| one.config_count = count(one.namespace));
    json::to_vec(&all)
}

/// Returns one namespace with its description as JSON. `None` stands for the public namespace.
pub(crate) fn detail(created: Option<(&str, &Namespace)>, config_count: usize) -> Vec<u8> {
    let (shown, description) = match created {
        None => (NamespaceJson::public("Public"), Some("Public Namespace")),
        Some((id, namespace)) => (NamespaceJson::created(id, namespace), namespace.description.as_deref()),
    };
    json::to_vec(&NamespaceJson { namespace_desc: Some(description), config_count, ..shown })
}

/// Returns a namespace in the form of Nacos 2.x or 3.x, which is the same in a list and alone. `None` stands for the
/// public namespace, and `count` returns the number of configurations for an id.
pub(crate) fn since_2x<'a, C: Fn(&str) -> usize>(
    api: Api,
    created: Option<(&'a str, &'a Namespace)>,
    count: C,
) -> impl Serialize + use<'a, C> {
    let mut shown = match created {
        None => NamespaceJson { namespace_desc: Some(Some("Default Namespace")), ..NamespaceJson::public("public") },
        Some((id, label)) => {
            NamespaceJson { namespace_desc: Some(label.description.as_deref()), ..NamespaceJson::created(id, label) }
        }
    };
    shown.config_count = count(shown.namespace);
    match (api, created) {
        (Api::V3, None) => NamespaceJson { namespace: DEFAULT_NAMESPACE, ..shown },
        (Api::V3, Some(_)) => NamespaceJson { namespace_type: 1, ..shown },
        (Api::V1 | Api::V2, _) => shown,
    }
}

/// Like [`list`], in the form of Nacos 2.x or 3.x.
pub(crate) fn list_since_2x<'a>(
    api: Api,
    created: impl Iterator<Item = (&'a str, &'a Namespace)>,
    count: impl Fn(&str) -> usize,
) -> Vec<u8> {
    let all = [None].into_iter().chain(created.map(Some));
    json::to_vec(&all.map(|created| since_2x(api, created, &count)).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shapes() {
        let dev = Namespace { name: "Dev \"x\"".into(), description: None, created: 1 };
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        assert_eq!(
            text(list([("dev", &dev)], |_| 0)),
            "[{\"namespace\":\"\",\"namespaceShowName\":\"public\",\"quota\":200,\"configCount\":0,\"type\":0},\
             {\"namespace\":\"dev\",\"namespaceShowName\":\"Dev \\\"x\\\"\",\"quota\":200,\"configCount\":0,\"type\":2}]"
        );
        assert_eq!(
            text(detail(Some(("dev", &dev)), 0)),
            "{\"namespace\":\"dev\",\"namespaceShowName\":\"Dev \\\"x\\\"\",\"quota\":200,\"configCount\":0,\"type\":2,\
             \"namespaceDesc\":null}"
        );
        assert_eq!(
            text(detail(None, 0)),
            "{\"namespace\":\"\",\"namespaceShowName\":\"Public\",\"quota\":200,\"configCount\":0,\"type\":0,\
             \"namespaceDesc\":\"Public Namespace\"}"
        );
    }
}
