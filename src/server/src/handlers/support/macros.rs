//! The macros with which a handler's file declares its entry of `ottla_broker::apis`.

/// The permissions that an API needs: `everybody`, or `Read Group, Read Topic`, or `Alter Cluster else rejection`,
/// where `rejection` is a function of `handlers/rejections.rs`.
macro_rules! permissions {
    (everybody) => {
        $crate::request::context::Permissions::Everybody
    };
    ($operation:ident Cluster else $reject:ident) => {
        $crate::request::context::Permissions::Cluster(ottla_metadata::acl::Operation::$operation, |context, body, why| {
            $crate::dispatch::rejected(context, body, |request| super::rejections::$reject(context, request, why))
        })
    };
    ($($operation:ident $resource:ident),+) => {
        $crate::request::context::Permissions::Asked(&[
            $((ottla_metadata::acl::Operation::$operation, ottla_metadata::acl::ResourceType::$resource)),+
        ])
    };
}
pub(crate) use permissions;

/// Declares the entry of an API whose request and response are plain types: name, versions, request, handler, its
/// `Forwarding` unless that is `Never`, and after the semicolon its [`permissions`]. The key is that of the request.
///
/// Put `#[frequent]` first for an API that producers, consumers or monitoring tools call all the time. Its handler and
/// codecs are then compiled in this crate, for speed. The others are `inline`, and so compiled with the table in
/// `ottla-broker`, for size.
macro_rules! typed_api {
    (#[frequent] $($rest:tt)*) => {
        typed_api!([inline(never)] $($rest)*);
    };
    ([$inline:meta] $name:literal, $($rest:tt)*) => {
        typed_api!([$inline] API: $name, $($rest)*);
    };
    (
        [$inline:meta] $entry:ident: $name:literal, $min:literal ..= $max:literal, $request:ty, $handle:path;
        $($needs:tt)+
    ) => {
        typed_api!([$inline] $entry: $name, $min..=$max, $request, $handle, super::Forwarding::Never; $($needs)+);
    };
    (
        [$inline:meta] $entry:ident: $name:literal, $min:literal ..= $max:literal, $request:ty, $handle:path,
        $forwarding:expr; $($needs:tt)+
    ) => {
        pub const $entry: $crate::request::context::Api = $crate::request::context::Api {
            key: <$request as kafka_protocol::protocol::Request>::KEY,
            name: $name,
            min: $min,
            max: $max,
            advertised_min: $min,
            rights: super::permissions!($($needs)+),
            forwarding: $forwarding,
            handle: {
                #[$inline]
                fn start(context: super::RequestContext, body: bytes::Bytes) -> $crate::request::reply::HandlerFuture {
                    let run = |context, body| $crate::dispatch::run::<$request, _, _>(context, body, $handle);
                    super::listings::start(run, context, body)
                }
                start
            },
        };
    };
    ($name:literal $($rest:tt)*) => {
        typed_api!([inline] $name $($rest)*);
    };
    ($entry:ident $($rest:tt)*) => {
        typed_api!([inline] $entry $($rest)*);
    };
}
pub(crate) use typed_api;
