//! The HTTP ports of a node, layered above the Kafka server. Nothing in `server` or below uses this module.
//!
//! | module | what it is |
//! |---|---|
//! | [`admin`] | the admin listener, which routes to the next five |
//! | `probes`, `redpanda_probes` | `/health`, `/ready` and `/in-sync`; Redpanda's health reports |
//! | `metrics` | `/metrics` |
//! | `diagnoses` | `/diagnoses`, with `--diagnoses` |
//! | `controls` | `/control/`, with `--test-controls` |
//! | `ui` | the web UI and its `/api/`, with `--ui` |
//! | [`schema_registry`] | the registry's REST API, on a port of its own |
//! | [`agent`] | the broker's state for Strimzi's operator, on a port of its own |
//! | `pandaproxy` | 501 on the port of Redpanda's HTTP proxy, in the image |
//! | [`guard`], [`login`] | protection against other web sites; authentication and authorization |
//! | `reader` | the names that probes and metrics may show to a request |
//! | `repeats` | the ids that keep a browser from making a change twice |
//! | `origins` | the web sites that the operator trusts, and CORS for them |
//! | `binding`, `message`, `fields` | sockets; responses and request bodies; the fields of a JSON body |
//! | `new_record`, `serializer` | a record in a JSON body, and its encoding by a schema |
//! | `fault_names` | the APIs and errors of faults, for the controls and the UI |
//! | `corruption` | replicas that have lost offsets, for probes, metrics and the UI |
//!
//! Invariant: every request passes the guard before it reaches a route.

mod activity;
pub mod admin;
pub(crate) mod agent;
mod binding;
mod controls;
mod corruption;
mod diagnoses;
mod fault_names;
mod fields;
pub mod guard;
pub(crate) mod login;
mod message;
mod metrics;
mod new_record;
mod origins;
pub mod pandaproxy;
mod probes;
mod reader;
mod redpanda_probes;
mod repeats;
pub mod schema_registry;
mod serializer;
mod ui;

use fields::Fields;
use login::User;

pub use binding::{BindError, Bound, bind};
pub use controls::FIRST_SETTINGS_FILE;
pub(crate) use controls::note_first_settings;
pub use message::{HttpResult, Rejection, Response};
pub(crate) use message::{for_browser, json, read_body, read_json, text, with_slot};
pub use origins::{InvalidOrigin, ORIGINS_VARIABLE};
