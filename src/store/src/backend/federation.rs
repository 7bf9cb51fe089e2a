//! Google's workload identity federation (credentials of the type `external_account`): a token of another issuer is
//! exchanged for one of Google's (RFC 8693), which is optionally exchanged for a service account's.
//!
//! Not done: subject tokens from AWS's metadata, from a program or from a certificate.

use super::error::CredentialError;
use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::gcp::GcpCredential;
use ottla_net::time::Instant;
use ottla_security::http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use ottla_security::http::{Client, Method, Request, Url};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const TIME_MAX: Duration = Duration::from_secs(10);
/// Google's default lifetime for both kinds of token.
const LIFE_SECONDS: u64 = 3_600;
/// The backoff after a failed renewal, during which the old token is used.
const RENEWAL_PAUSE: Duration = Duration::from_secs(30);

pub(super) struct Federation {
    client: Arc<Client>,
    subject: Subject,
    /// The field with the subject token, if that comes in JSON.
    subject_field: Option<String>,
    token_url: Url,
    /// The fields of the exchange that do not change.
    form: Vec<(&'static str, String)>,
    impersonation_url: Option<Url>,
    token: Mutex<Option<Token>>,
}

enum Subject {
    File(String),
    Url(Url, HeaderMap),
}

struct Token {
    credential: Arc<GcpCredential>,
    renew_at: Instant,
    expires_at: Instant,
}

impl std::fmt::Debug for Federation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Federation")
    }
}

impl Federation {
    pub(super) fn new(json: &Value, client: Arc<Client>) -> Result<Federation, CredentialError> {
        let source = &json["credential_source"];
        let subject = match (source["file"].as_str(), url(source, "url")?) {
            (Some(path), _) => Subject::File(path.to_owned()),
            (None, Some(url)) if source["environment_id"].is_null() => Subject::Url(url, headers(&source["headers"])?),
            _ => return Err(CredentialError::UnsupportedSource),
        };
        if !json["client_secret"].is_null() {
            return Err(CredentialError::UnsupportedClientSecret);
        }
        let format = &source["format"];
        let subject_field = (format["type"] == "json").then(|| text(format, "subject_token_field_name")).transpose()?;
        let mut form = vec![
            ("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange".to_owned()),
            ("requested_token_type", "urn:ietf:params:oauth:token-type:access_token".to_owned()),
            ("scope", SCOPE.to_owned()),
            ("audience", text(json, "audience")?),
            ("subject_token_type", text(json, "subject_token_type")?),
        ];
        if let Some(project) = json["workforce_pool_user_project"].as_str() {
            form.push(("options", json!({ "userProject": project }).to_string()));
        }
        let token_url = url(json, "token_url")?.ok_or_else(|| CredentialError::MissingField("token_url".into()))?;
        let impersonation_url = url(json, "service_account_impersonation_url")?;
        Ok(Federation { client, subject, subject_field, token_url, form, impersonation_url, token: Mutex::default() })
    }

    async fn fetch(&self) -> Result<Token, CredentialError> {
        let began = Instant::now();
        let subject = ("subject_token", self.subject_token().await?);
        let field = |(name, value): &(&str, String)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC));
        let fields: Vec<String> = self.form.iter().chain([&subject]).map(field).collect();
        let request = post(&self.token_url, "application/x-www-form-urlencoded", fields.join("&"));
        let response = parse(&self.call("token_url", request).await?);
        let mut bearer = text(&response, "access_token")?;
        let mut life = Duration::from_secs(response["expires_in"].as_u64().unwrap_or(LIFE_SECONDS));
        if let Some(url) = &self.impersonation_url {
            let body = json!({ "scope": [SCOPE], "lifetime": format!("{LIFE_SECONDS}s") });
            let mut request = post(url, "application/json", body.to_string());
            let login = format!("Bearer {bearer}").parse().map_err(|_| CredentialError::InvalidAccessToken)?;
            request.headers_mut().insert(AUTHORIZATION, login);
            bearer = text(&parse(&self.call("service_account_impersonation_url", request).await?), "accessToken")?;
            life = Duration::from_secs(LIFE_SECONDS);
        }
        Ok(Token {
            credential: Arc::new(GcpCredential { bearer }),
            renew_at: began + life / 2,
            expires_at: began + life,
        })
    }

    async fn subject_token(&self) -> Result<String, CredentialError> {
        let bytes = match &self.subject {
            Subject::File(path) => ottla_security::read_text(path)
                .map(String::into_bytes)
                .map_err(|error| CredentialError::TokenFile { path: path.clone(), error })?,
            Subject::Url(url, headers) => {
                let mut request = Request::new(Method::GET, url.clone());
                request.headers_mut().clone_from(headers);
                self.call("credential_source", request).await?
            }
        };
        match &self.subject_field {
            Some(field) => text(&parse(&bytes), field),
            None => Ok(String::from_utf8_lossy(&bytes).trim().to_owned()),
        }
    }

    /// Sends a request. Errors identify it by `name`, the field of the credentials that has its URL.
    async fn call(&self, name: &'static str, request: Request) -> Result<Vec<u8>, CredentialError> {
        let response = self.client.call(request, RESPONSE_BYTES_MAX, TIME_MAX).await;
        let response = response.map_err(|failure| CredentialError::NoResponse { endpoint: name, failure })?;
        if response.status.is_success() {
            return Ok(response.body);
        }
        let rejection = parse(&response.body);
        let reason = rejection["error_description"].as_str().or(rejection["error"]["message"].as_str());
        Err(CredentialError::Rejected { endpoint: name, status: response.status, reason: reason.map(str::to_owned) })
    }
}

#[async_trait]
impl CredentialProvider for Federation {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        let mut known = self.token.lock().await;
        if let Some(token) = known.as_ref().filter(|token| Instant::now() < token.renew_at) {
            return Ok(Arc::clone(&token.credential));
        }
        let why = match self.fetch().await {
            Ok(token) => return Ok(Arc::clone(&known.insert(token).credential)),
            Err(why) => why,
        };
        let Some(old) = known.as_mut().filter(|token| Instant::now() < token.expires_at) else {
            let source = format!("no token could be fetched: {why}").into();
            return Err(object_store::Error::Generic { store: "GCS", source });
        };
        old.renew_at = old.expires_at.min(Instant::now() + RENEWAL_PAUSE);
        Ok(Arc::clone(&old.credential))
    }
}

fn post(url: &Url, content_type: &'static str, body: String) -> Request {
    let mut request = Request::new(Method::POST, url.clone());
    request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    *request.body_mut() = Some(body.into());
    request
}

fn parse(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_default()
}

fn text(json: &Value, field: &str) -> Result<String, CredentialError> {
    json[field].as_str().map(str::to_owned).ok_or_else(|| CredentialError::MissingField(field.into()))
}

fn url(json: &Value, field: &'static str) -> Result<Option<Url>, CredentialError> {
    json[field].as_str().map(|url| Url::parse(url).map_err(|_| CredentialError::InvalidUrl(field))).transpose()
}

fn headers(json: &Value) -> Result<HeaderMap, CredentialError> {
    let header = |(name, value): (&String, &Value)| -> Option<(HeaderName, HeaderValue)> {
        Some((name.parse().ok()?, value.as_str()?.parse().ok()?))
    };
    let all: Option<HeaderMap> = json.as_object().into_iter().flatten().map(header).collect();
    all.ok_or(CredentialError::InvalidHeader)
}
