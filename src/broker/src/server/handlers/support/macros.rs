//! The macros with which a handler's file declares its entry of `server::registry`.

/// The rights that an API needs: `everybody`, or `Read Group, Read Topic`, or `Alter Cluster else refusal`, where
/// `refusal` is a function of `handlers/refusals.rs`.
macro_rules! rights {
    (everybody) => {
        $crate::server::registry::Rights::Everybody
    };
    ($operation:ident Cluster else $refusal:ident) => {
        $crate::server::registry::Rights::Cluster(ottla_metadata::acl::Operation::$operation, |context, body, error| {
            $crate::server::registry::refused(context, body, |request| super::refusals::$refusal(context, request, error))
        })
    };
    ($($operation:ident $resource:ident),+) => {
        $crate::server::registry::Rights::Asked(&[
            $((ottla_metadata::acl::Operation::$operation, ottla_metadata::acl::ResourceType::$resource)),+
        ])
    };
}
pub(crate) use rights;

/// Declares the registry entry of an API whose request and response are plain types. Its [`rights`] stand behind the
/// semicolon.
macro_rules! typed_api {
    ($name:literal, $($rest:tt)*) => {
        typed_api!(API: $name, $($rest)*);
    };
    ($entry:ident: $name:literal, $key:literal, $min:literal ..= $max:literal, $request:ty, $handle:path; $($rights:tt)+) => {
        /// Registry entry.
        pub const $entry: $crate::server::registry::Api = $crate::server::registry::Api {
            key: $key,
            name: $name,
            min: $min,
            max: $max,
            advertised_min: $min,
            rights: super::rights!($($rights)+),
            handle: |context, body| $crate::server::registry::typed::<$request, _, _>(context, body, $handle),
        };
    };
}
pub(crate) use typed_api;
