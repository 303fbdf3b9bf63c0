//! Chooses between two rows of a public configuration, one with the empty tenant and one with the tenant `public`.
//!
//! Nacos 3 reads the row with `public`, and keeps the other as a copy for older servers. Earlier versions read the empty
//! tenant, and the other row is what a client with `namespace=public` has once published (`spec/config-service-2x.md` 2).
//! Nacos 2.5 and 3 have the same tables, so only the dates tell their dumps apart.

use std::collections::HashMap;

use super::Dump;
use crate::model::DEFAULT_NAMESPACE;

impl Dump {
    /// Returns the indexes of the texts that clients don't read, each with the line of its twin if that has another text.
    pub(crate) fn unread_twins(&self) -> HashMap<usize, Option<usize>> {
        let of_tenant = |tenant| self.texts.iter().enumerate().filter(move |(_, one)| one.namespace == tenant);
        let named: HashMap<_, _> =
            of_tenant(DEFAULT_NAMESPACE).map(|row| ((&row.1.group, &row.1.data_id), row)).collect();
        let mut unread = HashMap::new();
        for (index, unnamed) in of_tenant("") {
            let Some(&(twin_index, twin)) = named.get(&(&unnamed.group, &unnamed.data_id)) else { continue };
            let differs = unnamed.text != twin.text;
            let is_later = twin.modified.is_some() && unnamed.modified > twin.modified;
            let (left_out, read) =
                if !self.has_encrypted_keys || (differs && is_later) { (twin_index, unnamed) } else { (index, twin) };
            unread.insert(left_out, if differs { Some(read.line) } else { None });
        }
        unread
    }
}
