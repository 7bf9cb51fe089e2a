//! Records *gaps*: checks that could not be made. They are grouped by cause, so 10,000 denied topics are one gap.

use super::permission::Permission;
use ottla_base::errors::codes;
use ottla_client::error::name_of;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    /// The user is missing this permission.
    Permission(Permission),
    Failed(String),
    /// The broker is too old for the named request, or is a managed service that does not offer it.
    Unsupported(String),
    /// A managed service denies the request regardless of ACLs.
    Withheld,
    /// The command deliberately does not check this.
    NotExamined(&'static str),
}

impl Cause {
    /// Checks an error code. `permission` is the one that the request needs.
    pub(super) fn check(code: i16, permission: Permission) -> Result<(), Cause> {
        match code {
            codes::NONE => Ok(()),
            // Kafka names the kind of resource whose ACL is missing.
            codes::CLUSTER_AUTHORIZATION_FAILED if !permission.is_on_cluster() => Err(Cause::Withheld),
            codes::CLUSTER_AUTHORIZATION_FAILED
            | codes::TOPIC_AUTHORIZATION_FAILED
            | codes::GROUP_AUTHORIZATION_FAILED
            | codes::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => Err(Cause::Permission(permission)),
            // All requests are valid and read-only, so this is how a managed service declines one.
            codes::UNSUPPORTED_VERSION | codes::INVALID_REQUEST | codes::POLICY_VIOLATION => Err(Cause::declined(code)),
            _ => Err(Cause::Failed(format!("the broker returned {}", name_of(code)))),
        }
    }

    pub(crate) fn declined(code: i16) -> Cause {
        Cause::Unsupported(format!("the request, and returned {}", name_of(code)))
    }

    /// Returns the kind of failure, if the check should have been possible. Other causes also occur on a healthy cluster.
    pub(super) fn failure(&self) -> Option<Failure> {
        match self {
            Cause::Permission(_) => Some(Failure::Permission),
            Cause::Failed(_) => Some(Failure::Failed),
            Cause::Unsupported(_) | Cause::Withheld | Cause::NotExamined(_) => None,
        }
    }

    pub(super) fn id(&self) -> &'static str {
        match self {
            Cause::Permission(_) => "permission",
            Cause::Failed(_) => "failed",
            Cause::Unsupported(_) | Cause::Withheld => "unsupported",
            Cause::NotExamined(_) => "not-examined",
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Permission(permission) => write!(f, "the user is missing the permission {permission}"),
            Cause::Failed(why) => f.write_str(why),
            Cause::Unsupported(what) => write!(f, "the broker does not support {what}"),
            Cause::Withheld => f.write_str("the service denies the request, although no ACL is missing for it"),
            Cause::NotExamined(why) => f.write_str(why),
        }
    }
}

/// A cause that makes the check incomplete, unless the user allows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    Permission,
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    /// What was not checked. It is printed as "CHECK of SUBJECT", as in "settings of topic orders".
    pub check: &'static str,
    pub subjects: Vec<String>,
    pub cause: Cause,
}

/// Collects the checks that could not be made. The concurrent requests of one task share it.
#[derive(Debug, Default)]
pub(super) struct Gaps(RefCell<BTreeMap<(Cause, &'static str), BTreeSet<String>>>);

impl Gaps {
    pub(super) fn add(&self, check: &'static str, cause: Cause, subject: impl Into<String>) {
        self.0.borrow_mut().entry((cause, check)).or_default().insert(subject.into());
    }

    /// Returns the value of `result`, or records its error as a gap and returns `None`.
    pub(super) fn note<T>(
        &self,
        check: &'static str,
        subject: impl fmt::Display,
        result: Result<T, Cause>,
    ) -> Option<T> {
        result.map_err(|cause| self.add(check, cause, subject.to_string())).ok()
    }

    /// Whether a request was denied that needs one of the matching permissions.
    pub(crate) fn has_denial(&self, matches: impl Fn(Permission) -> bool) -> bool {
        self.0.borrow().keys().any(|(cause, _)| matches!(cause, Cause::Permission(it) if matches(*it)))
    }

    /// Changes the cause of each denial for whose subject the user turns out to have the permission.
    pub(crate) fn mark_withheld(&self, is_granted: impl Fn(Permission, &str) -> bool) {
        for ((cause, check), subjects) in self.0.take() {
            for subject in subjects {
                let is_withheld = matches!(cause, Cause::Permission(it) if is_granted(it, &subject));
                self.add(check, if is_withheld { Cause::Withheld } else { cause.clone() }, subject);
            }
        }
    }

    pub(crate) fn into_list(self) -> Vec<Gap> {
        let gaps = self.0.into_inner().into_iter();
        gaps.map(|((cause, check), subjects)| Gap { check, subjects: Vec::from_iter(subjects), cause }).collect()
    }
}
