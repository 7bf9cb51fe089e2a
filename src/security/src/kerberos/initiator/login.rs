//! Maintains a principal's ticket-granting ticket (TGT), and uses it to get service tickets.
//!
//! As in `Krb5LoginModule`, the ticket cache takes precedence over the keytab. Both are read again for each new TGT.
//! Where Kafka runs `kinit -R`, the cache's TGT is renewed in memory.
//!
//! Invariants
//! - A valid TGT is used until there is a new one, or until a KDC rejects it as invalid.
//! - Keys that a KDC has rejected are retried only after a long backoff, or when the keytab has changed: a KDC may lock
//!   the principal out.

use super::cache;
use super::credential::Credential;
use super::error::{CacheError, TicketError};
use super::exchanges::{Environment, Exchanges};
use super::renewal::{Backoff, Renewal, after};
use crate::kerberos::errors::ErrorCode;
use crate::kerberos::keytab::{Keytab, KeytabError};
use crate::kerberos::name::Principal;
use crate::kerberos::options::Options;
use aws_lc_rs::digest::{SHA256, digest};
use ottla_config::ConfigError;
use std::io;

pub(super) const LOGGER: &str = "org.apache.kafka.common.security.kerberos.KerberosLogin";
/// The lower bound of the first backoff after a wrong key, which is otherwise `sasl.kerberos.min.time.before.relogin`.
const WRONG_KEY_PAUSE_MS_MIN: u64 = 1000;
const WRONG_KEY_PAUSE_MS_MAX: u64 = 15 * 60 * 1000;
/// A rejected TGT that is younger than this is kept, because a new one would be rejected too.
const FRESH_MS: u64 = 5000;
/// The errors for a TGT that is revoked or expired, or whose key the KDC no longer has. MIT returns "generic error".
const INVALID_TGT_ERRORS: [ErrorCode; 7] = [
    ErrorCode(20),
    ErrorCode::BAD_INTEGRITY,
    ErrorCode::TKT_EXPIRED,
    ErrorCode(41),
    ErrorCode::BADKEYVER,
    ErrorCode::NOKEY,
    ErrorCode(60),
];

pub(super) struct Login {
    options: Options,
    service_name: String,
    /// With `useTicketCache`, the path of the cache file, or the reason why the cache is not supported.
    cache: Option<Result<String, TicketError>>,
    renewal: Renewal,
    exchanges: Exchanges,
    tgt: Option<Tgt>,
    /// Why the last attempt has failed.
    failure: Option<TicketError>,
    backoff: Backoff,
    wrong_keys: Option<WrongKeys>,
}

struct Tgt {
    credential: Credential,
    /// When the TGT was obtained, on the monotonic clock.
    got_ms: u64,
    refresh_at_ms: i64,
}

struct WrongKeys {
    keytab_hash: Vec<u8>,
    why: TicketError,
    backoff: Backoff,
}

impl Login {
    pub(super) fn new(
        options: Options,
        renewal: Renewal,
        user_id: u32,
        read: impl Fn(&str) -> io::Result<Vec<u8>>,
    ) -> crate::Result<Login> {
        if !options.is_initiator {
            let why = "isInitiator=false allows no login at another node: remove it, and name a principal";
            return Err(ConfigError(format!("Krb5LoginModule: {why}")));
        }
        let usual = cache::default_path(user_id);
        let name = options.ticket_cache.as_deref();
        let cache = options.uses_ticket_cache.then(|| match cache::path(name.unwrap_or(&usual), user_id) {
            // Java ignores `default_ccache_name`, so its users keep a cache file in addition to the system's cache.
            Err(_) if name == options.config.default_ccache_name() && read(&usual).is_ok() => Ok(usual.clone()),
            path => path,
        });
        match (&cache, &options.keytab, &options.principal) {
            (Some(Err(why)), None, _) => Err(why.clone()),
            (None, Some(path), Some(client)) => keytab_of(client, path, read(path)).map(drop),
            _ => Ok(()),
        }
        .map_err(|error| ConfigError(error.to_string()))?;
        Ok(Login {
            service_name: options.required_service_name()?.to_owned(),
            exchanges: Exchanges::new(options.config.clone())?,
            options,
            cache,
            renewal,
            tgt: None,
            failure: None,
            backoff: Backoff::default(),
            wrong_keys: None,
        })
    }

    pub(crate) fn canonicalizes_hosts(&self) -> bool {
        self.options.config.canonicalizes_hosts()
    }

    /// Gets a new ticket for the service on `host`. Also returns the time at which to refresh it.
    pub(crate) fn service_ticket(
        &mut self,
        host: &str,
        env: &mut impl Environment,
    ) -> Result<(Credential, i64), TicketError> {
        self.refresh(env);
        let tgt = self.tgt.as_ref().ok_or_else(|| self.failure.clone().expect("refresh leaves a TGT or a failure"))?;
        let config = &self.options.config;
        let realm = config.realm_of_host(host).or(config.default_realm()).unwrap_or(&tgt.credential.client.realm);
        let service = Principal::new(&[&self.service_name, host], realm);
        match self.exchanges.service_ticket(&tgt.credential, service, env) {
            Ok(ticket) => {
                let wall_ms = env.now().wall_ms;
                let own_ms = self.renewal.refresh_at_ms(&ticket, wall_ms, env.random()[0]);
                // A service ticket expires with its TGT, so refresh it no later than the TGT.
                Ok((ticket, if tgt.refresh_at_ms > wall_ms { own_ms.min(tgt.refresh_at_ms) } else { own_ms }))
            }
            Err(why) => {
                let is_tgt_invalid = why.code().is_some_and(|code| INVALID_TGT_ERRORS.contains(&code));
                if is_tgt_invalid && env.now().mono_ms >= tgt.got_ms + FRESH_MS {
                    self.tgt = None;
                }
                Err(why)
            }
        }
    }

    /// Gets a new TGT if a refresh is due. Afterwards either `tgt` is valid or `failure` is set.
    fn refresh(&mut self, env: &mut impl Environment) {
        let now = env.now();
        self.tgt.take_if(|tgt| !tgt.credential.is_valid(now.wall_ms));
        if self.tgt.as_ref().is_some_and(|tgt| now.wall_ms < tgt.refresh_at_ms) || self.backoff.left_ms(now) > 0 {
            return;
        }
        let obtained = self.obtain(env);
        let now = env.now();
        match obtained {
            Ok(credential) => {
                let left_s = (credential.end_ms - now.wall_ms) / 1000;
                tracing::info!(target: LOGGER, "[Principal={}]: TGT expires in {left_s} s", credential.client);
                let refresh_at_ms = self.renewal.refresh_at_ms(&credential, now.wall_ms, env.random()[0]);
                self.tgt = Some(Tgt { credential, got_ms: now.mono_ms, refresh_at_ms });
                self.backoff = Backoff::default();
                self.failure = None;
            }
            Err(why) => {
                if let Some(tgt) = self.tgt.as_ref().filter(|_| self.failure.as_ref() != Some(&why)) {
                    warn_refresh_failed(&tgt.credential, &why, now.wall_ms);
                }
                self.failure = Some(why);
                self.backoff.pause(now);
            }
        }
    }

    fn obtain(&mut self, env: &mut impl Environment) -> Result<Credential, TicketError> {
        let cached = self.cache.clone().map(|path| self.cached(&path?, env));
        match (cached, self.options.keytab.clone().zip(self.options.principal.clone())) {
            (Some(Ok(tgt)), _) => Ok(tgt),
            (Some(Err(why)), None) => Err(why),
            (Some(Err(why)), Some((path, client))) => self
                .log_in(&client, &path, env)
                .map_err(|error| TicketError::CacheAndKeytab { cache: Box::new(why), keytab: Box::new(error) }),
            (None, Some((path, client))) => self.log_in(&client, &path, env),
            (None, None) => Err(TicketError::NoPrincipal),
        }
    }

    /// Returns the TGT from the ticket cache, or its in-memory renewal if that expires later.
    fn cached(&self, path: &str, env: &mut impl Environment) -> Result<Credential, TicketError> {
        let fault = |cause| TicketError::Cache { path: path.into(), cause: Box::new(cause) };
        let bytes = env.read(path).map_err(|error| fault(CacheError::Unreadable(error.to_string())))?;
        let mut tgt = cache::tgt(&bytes).map_err(fault)?;
        if let Some(wanted) = self.options.principal.as_ref().filter(|wanted| **wanted != tgt.client) {
            return Err(fault(CacheError::OtherPrincipal { found: tgt.client, wanted: wanted.clone() }));
        }
        let held = self.tgt.as_ref().map(|held| &held.credential);
        if let Some(held) = held.filter(|held| held.client == tgt.client && held.end_ms > tgt.end_ms) {
            tgt = held.clone();
        }
        let wall_ms = env.now().wall_ms;
        if !tgt.is_valid(wall_ms) {
            return Err(fault(CacheError::Expired(tgt.client)));
        }
        let share = self.renewal.window_factor.min(if self.options.renews_tgt { 0.5 } else { 1.0 });
        if !tgt.is_renewable || wall_ms < after(share, tgt.start_ms, tgt.end_ms) {
            return Ok(tgt);
        }
        Ok(self.exchanges.renew(&tgt, env).unwrap_or_else(|failure| {
            warn_refresh_failed(&tgt, &failure, wall_ms);
            tgt
        }))
    }

    fn log_in(
        &mut self,
        client: &Principal,
        path: &str,
        env: &mut impl Environment,
    ) -> Result<Credential, TicketError> {
        let (keytab, keytab_hash) = keytab_of(client, path, env.read(path))?;
        self.wrong_keys.take_if(|wrong| wrong.keytab_hash != keytab_hash);
        if let Some(wrong) = self.wrong_keys.as_ref().filter(|wrong| wrong.backoff.left_ms(env.now()) > 0) {
            return Err(wrong.why.clone());
        }
        let failure = match self.exchanges.log_in(client, &keytab, env) {
            Ok(tgt) => {
                self.wrong_keys = None;
                return Ok(tgt);
            }
            Err(failure) => failure,
        };
        if failure.is_wrong_key() {
            let mut backoff = self.wrong_keys.take().map(|wrong| wrong.backoff).unwrap_or_default();
            let first_ms = u64::try_from(self.renewal.relogin_ms_min).unwrap_or(0).max(WRONG_KEY_PAUSE_MS_MIN);
            backoff.pause_between(first_ms, WRONG_KEY_PAUSE_MS_MAX, env.now());
            self.wrong_keys = Some(WrongKeys { keytab_hash, why: failure.clone(), backoff });
        }
        Err(failure)
    }
}

/// Parses a keytab, and checks that it has a key for `client`. Also returns a hash of the file.
fn keytab_of(client: &Principal, path: &str, read: io::Result<Vec<u8>>) -> Result<(Keytab, Vec<u8>), TicketError> {
    let unusable = |cause| TicketError::Keytab { path: path.into(), cause };
    let bytes = read.map_err(|error| unusable(KeytabError::Unreadable(error.to_string())))?;
    let keytab = Keytab::parse(&bytes).map_err(|why| unusable(KeytabError::Malformed(why)))?;
    keytab.require(client).map_err(unusable)?;
    Ok((keytab, digest(&SHA256, &bytes).as_ref().to_vec()))
}

fn warn_refresh_failed(tgt: &Credential, why: &TicketError, wall_ms: i64) {
    let left_s = (tgt.end_ms - wall_ms).max(0) / 1000;
    let client = &tgt.client;
    tracing::warn!(
        target: LOGGER,
        "[Principal={client}]: Cannot get a new Kerberos TGT: {why}. The current one is valid for another {left_s} s, \
         and this is retried. Check the KDC, and the keytab or ticket cache."
    );
}
