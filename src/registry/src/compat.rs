//! Released items that Ottla no longer uses. They keep their paths and signatures for other programs.

use crate::parsed::Parsed;
use crate::validation::SchemaId;
use ottla_schema::{Extent, Invalid};

impl SchemaId {
    /// Reads the wire format: the byte 0 and an id, or the byte 1 and a GUID.
    #[deprecated(note = "use `validation::for_each_id`, which also reads headers")]
    #[doc(hidden)]
    pub fn read(bytes: &[u8]) -> Option<SchemaId> {
        ottla_record::schema_id::SchemaId::split(bytes).map(|(id, _)| SchemaId::of(id))
    }
}

impl Parsed {
    /// Like [`Parsed::decode`], but includes Protobuf fields at their default values, unless that exceeds a limit.
    #[deprecated(note = "use `decode_to` with `Extent::ALL`")]
    #[doc(hidden)]
    pub fn decode_with_defaults(&self, payload: &[u8]) -> Result<String, Invalid> {
        self.decode_to(payload, Extent::ALL).map(|decoded| decoded.text)
    }

    /// Decodes Protobuf with defaults, and with the field names of the `.proto` file. Returns `None` for other schema
    /// types, whose fields have only one name.
    #[deprecated(note = "use `decode_to_field_names`")]
    #[doc(hidden)]
    pub fn decode_with_field_names(&self, payload: &[u8]) -> Option<String> {
        self.decode_to_field_names(payload).map(|decoded| decoded.text)
    }
}
