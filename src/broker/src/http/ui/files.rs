//! Serves the UI's files, which are embedded from `src/broker/page`: plain JavaScript modules, with no build step.

use crate::http::{Response, for_browser};
use hyper::StatusCode;

macro_rules! embed {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../../../page/", $name)))),*] };
}

/// `scripts/lint` compares this list with the folder.
const FILES: &[(&str, &str)] = embed! {
    "index.html" "api.js" "brokers.js" "bytes.js" "controls.js" "dom.js" "forms.js" "groups.js" "icon.svg" "list.js"
    "main.js" "plot.js" "poll.js" "produce.js" "reader.js" "record.js" "records.js" "requests.js" "route.js"
    "schemas.js" "style.css" "text.js" "topics.js" "transactions.js" "widgets.js"
    "export.js" "lag.js" "table.js"
    "changes.js" "compare.js" "manage.js" "offsets.js" "pretty.js" "register.js" "settings.js" "welcome.js"
    "acls.js" "blockers.js" "clients.js" "conditions.js" "configuration.js" "diagnoses.js" "disks.js" "health.js"
    "activity.js" "clipboard.js" "deleted.js" "dismissed.js" "missing.js" "protobuf.js" "rebalances.js"
    "editor.js" "headers.js" "lines.js"
};

pub(crate) fn file(path: &str) -> Option<Response> {
    let name = path.strip_prefix('/').map(|name| if name.is_empty() { "index.html" } else { name })?;
    let (_, text) = FILES.iter().find(|(known, _)| *known == name)?;
    let kind = match name.rsplit('.').next()? {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(for_browser(StatusCode::OK, kind, (*text).into()))
}
