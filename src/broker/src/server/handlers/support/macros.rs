//! The macros with which a handler's file declares its entry of `server::registry`.

/// The permissions that an API needs: `everybody`, or `Read Group, Read Topic`, or `Alter Cluster else refusal`, where
/// `refusal` is a function of `handlers/refusals.rs`.
macro_rules! permissions {
    (everybody) => {
        $crate::server::context::Permissions::Everybody
    };
    ($operation:ident Cluster else $refusal:ident) => {
        $crate::server::context::Permissions::Cluster(ottla_metadata::acl::Operation::$operation, |context, body, why| {
            $crate::server::dispatch::refused(context, body, |request| super::refusals::$refusal(context, request, why))
        })
    };
    ($($operation:ident $resource:ident),+) => {
        $crate::server::context::Permissions::Asked(&[
            $((ottla_metadata::acl::Operation::$operation, ottla_metadata::acl::ResourceType::$resource)),+
        ])
    };
}
pub(crate) use permissions;

/// Declares the entry of an API whose request and response are plain types: name, versions, request, handler, its
/// `Forwarding` unless that is `Never`, and after the semicolon its [`permissions`]. The key is that of the request.
macro_rules! typed_api {
    ($name:literal, $($rest:tt)*) => {
        typed_api!(API: $name, $($rest)*);
    };
    ($entry:ident: $name:literal, $min:literal ..= $max:literal, $request:ty, $handle:path; $($needs:tt)+) => {
        typed_api!($entry: $name, $min..=$max, $request, $handle, super::Forwarding::Never; $($needs)+);
    };
    (
        $entry:ident: $name:literal, $min:literal ..= $max:literal, $request:ty, $handle:path, $forwarding:expr;
        $($needs:tt)+
    ) => {
        pub const $entry: $crate::server::context::Api = $crate::server::context::Api {
            key: <$request as kafka_protocol::protocol::Request>::KEY,
            name: $name,
            min: $min,
            max: $max,
            advertised_min: $min,
            rights: super::permissions!($($needs)+),
            forwarding: $forwarding,
            handle: |context, body| {
                let run = |context, body| $crate::server::dispatch::typed::<$request, _, _>(context, body, $handle);
                super::listings::start(run, context, body)
            },
        };
    };
}
pub(crate) use typed_api;
