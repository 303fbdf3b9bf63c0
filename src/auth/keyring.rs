//! Holds the keys whose tokens a member accepts besides those that it signs itself.
//!
//! A member that signs with a key of its own making *lends* it to the others. So does a node that has replaced that key
//! while it grew to a cluster. A loan ends when the last token of its key has expired, or when the lender takes it back.
//!
//! These rules always hold:
//! - A configured key is never lent.
//! - A keyring belongs to one signing key. When an operator replaces that key, all loans are forgotten.

use std::collections::BTreeMap;

use parking_lot::RwLock;
use serde::{Deserialize, Serialize};

use super::logouts::Ended;
use super::token::{Claims, TokenError, Tokens};

/// The name under which a node keeps the loan that it offers. Those of its peers have their addresses as names.
pub(crate) const OWN: &str = "own";

/// A key, and the time in seconds since 1970 at which its tokens end at the latest.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Loan {
    pub(crate) key: Vec<u8>,
    pub(crate) until_s: u64,
}

/// What two members tell each other about their keys and sessions.
#[derive(Serialize, Deserialize)]
pub(crate) struct Offer {
    /// The address of the member.
    pub(crate) from: String,
    pub(crate) loan: Option<Loan>,
    #[serde(default)]
    pub(crate) logouts: Ended,
}

/// The key that a node signs with, and the loans by their lenders.
pub(crate) struct Keyring {
    pub(crate) signing: Vec<u8>,
    loans: RwLock<BTreeMap<String, (Loan, Tokens)>>,
}

impl Keyring {
    pub(super) fn new(signing: Vec<u8>) -> Self {
        Self { signing, loans: RwLock::default() }
    }

    pub(crate) fn loans(&self) -> BTreeMap<String, Loan> {
        self.loans.read().iter().map(|(lender, (loan, _))| (lender.clone(), loan.clone())).collect()
    }

    /// Replaces the loan of `lender`. Returns whether that was a change.
    pub(super) fn set(&self, lender: &str, loan: Option<Loan>, now_s: u64) -> bool {
        let mut loans = self.loans.write();
        let before = loans.remove(lender).map(|(loan, _)| loan);
        loans.extend(loan.clone().map(|loan| (lender.to_owned(), (loan.clone(), Tokens::new(&loan.key, 0)))));
        loans.retain(|_, (loan, _)| now_s < loan.until_s);
        before != loan
    }

    /// Like [`Tokens::read`], with the lent keys.
    pub(super) fn read(&self, token: &str, now_s: u64) -> Result<(Claims, Option<String>), TokenError> {
        for (loan, tokens) in self.loans.read().values().filter(|(loan, _)| now_s < loan.until_s) {
            match tokens.read(token, now_s) {
                Ok((claims, password)) => {
                    return Ok((Claims { expires_s: claims.expires_s.min(loan.until_s), ..claims }, password));
                }
                Err(TokenError::Invalid) => {}
                Err(error) => return Err(error),
            }
        }
        Err(TokenError::Invalid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_ends_with_the_loan_of_its_key() {
        let (keyring, key) = (Keyring::new(vec![1; 32]), vec![2; 32]);
        let token = Tokens::new(&key, 900).issue("joe", None, 100).unwrap();
        let end = |now_s| keyring.read(&token, now_s).map(|(claims, _)| claims.expires_s);
        assert_eq!(end(100), Err(TokenError::Invalid));
        assert!(keyring.set("a", Some(Loan { key: key.clone(), until_s: 500 }), 100));
        assert_eq!([end(499), end(500)], [Ok(500), Err(TokenError::Invalid)]);
        assert!(keyring.set("a", Some(Loan { key, until_s: 2_000 }), 100));
        assert_eq!([end(999), end(1_000)], [Ok(1_000), Err(TokenError::Expired)]);
        assert!(keyring.set("a", None, 100) && !keyring.set("a", None, 100));
        assert_eq!(end(100), Err(TokenError::Invalid));
    }
}
