//! How a client's call has ended, for the report of a failed test.
//!
//! A serializer often runs in a thread or a service whose exceptions the test never sees.

use crate::call::{Call, Reply};
use crate::errors::Code;
use crate::request::{Request, Route, SchemaKey, topic};
use ottla_metadata::acl::Resource;

#[derive(Debug)]
pub struct Outcome {
    /// `None` if the path or the query is invalid.
    route: Option<Route>,
    status: u16,
    /// `None` after a success, and after an error that only says that a setting is inherited.
    pub rejection: Option<Rejection>,
}

#[derive(Debug)]
pub struct Rejection {
    /// The response's `error_code`.
    pub code: u64,
    /// It can contain any text of the client.
    pub message: String,
}

impl Outcome {
    pub fn of(call: &Call, reply: &Reply) -> Outcome {
        let rejection = (reply.status >= 400).then(|| reply.json()).map(|body| Rejection {
            code: body["error_code"].as_u64().unwrap_or(reply.status.into()),
            message: body["message"].as_str().unwrap_or_default().to_owned(),
        });
        let rejection = rejection.filter(|it| ![Code::NoLevel as u64, Code::NoMode as u64].contains(&it.code));
        Outcome { route: Request::of(call).ok().map(|it| it.route), status: reply.status, rejection }
    }

    /// Whether the client has tried to register a schema.
    pub fn is_registration(&self) -> bool {
        matches!(self.route, Some(Route::Register(_)))
    }

    /// Whether something was not found under a subject. Clients often look before they register.
    pub fn is_miss(&self) -> bool {
        self.status == Code::SubjectNotFound.status() && self.subject().is_some() && !self.is_registration()
    }

    pub fn action(&self) -> &'static str {
        match &self.route {
            Some(Route::Register(_)) => "a registration",
            Some(Route::Schema(..) | Route::Versions(_) | Route::Version(..) | Route::LookUp(_)) => "a lookup",
            Some(Route::Check(..)) => "a compatibility check",
            Some(Route::Delete(..) | Route::DeleteContext(_)) => "a deletion",
            _ => "a request",
        }
    }

    pub fn subject(&self) -> Option<&str> {
        match self.route.as_ref()? {
            Route::Versions(subject)
            | Route::Version(subject, ..)
            | Route::LookUp(subject)
            | Route::Register(subject)
            | Route::Check(subject, _)
            | Route::Delete(subject, _) => Some(subject),
            Route::Config(scope)
            | Route::SetConfig(scope)
            | Route::DeleteConfig(scope)
            | Route::Mode(scope)
            | Route::SetMode(scope)
            | Route::DeleteMode(scope) => scope.as_deref(),
            _ => None,
        }
    }

    /// Returns the resource whose permissions apply to the subject.
    pub fn owner(&self) -> Option<Resource<'_>> {
        self.subject().map(topic)
    }

    /// Formats `schema id 7`. A GUID is left to the message, because it is a client's text.
    pub fn schema_key(&self) -> Option<String> {
        match self.route {
            Some(Route::Schema(SchemaKey::Id(id), _)) => Some(format!("schema id {id}")),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(method: &str, target: &str, code: Code) -> Outcome {
        Outcome::of(&Call { method: method.to_owned(), ..Call::get(target.to_owned()) }, &code.says("why").into())
    }

    #[test]
    fn a_rejection_names_its_subject_or_id() {
        let conflict = outcome("POST", "/subjects/orders-value/versions", Code::Incompatible);
        assert_eq!((conflict.action(), conflict.subject()), ("a registration", Some("orders-value")));
        assert!(matches!(conflict.owner(), Some(Resource::Topic("orders"))) && !conflict.is_miss());
        assert!(conflict.rejection.is_some_and(|it| it.code == 40901 && it.message == "why"));
        let unknown = outcome("GET", "/schemas/ids/7", Code::SchemaNotFound);
        assert_eq!((unknown.schema_key().as_deref(), unknown.is_miss()), (Some("schema id 7"), false));
        assert!(outcome("POST", "/subjects/orders-value", Code::SubjectNotFound).is_miss());
        assert!(outcome("GET", "/nothing", Code::NoRoute).rejection.is_some());
    }

    #[test]
    fn an_inherited_setting_is_no_rejection() {
        assert!(outcome("GET", "/config/orders-value", Code::NoLevel).rejection.is_none());
    }
}
