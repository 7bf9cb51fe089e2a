//! Released paths that are now `#[doc(hidden)]` aliases. `scripts/public-api` ignores hidden items, so they are pinned
//! by importing them.

#![allow(unused_imports)]

use ottla_broker::controller::channel::Kind;
use ottla_broker::http::login::Door;
use ottla_broker::node::as_version::is_of_earlier_broker;
use ottla_broker::server::connection::memory_to_handle;
use ottla_broker::server::registry::{Rights, names_right};
use ottla_broker::server::request_time::Spent;
use ottla_broker::server::schema_registry::{LEVEL_VARIABLE, VARIABLE, bind, front, open};
use ottla_broker::server::tap::Met;
use ottla_broker::server::{admin, http};
use ottla_controller::raft::wire::Standing as _;
use ottla_coordinator::group::meters::Census as _;
use ottla_registry::settings::Level;
use ottla_replication::progress::{LOOK_MS, Lasting, Look, Standing};
use ottla_storage::remote_log::{Census, Mending, Wrong};

const _: fn(&ottla_registry::request::Request) -> bool = |request| request.right().is_some();
