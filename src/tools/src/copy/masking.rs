//! Connects `mask` to the copy: provides its secret, and passes it each record with its schemas.

use super::error::{CopyError, Result};
use super::mask::{self, Encoding, Masked, Masker, Part};
use super::options::Options;
use super::schemas::{Framing, Side};
use crate::console::schemas::Schema;
use ottla_client::consumer::ConsumerRecord;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

const SECRET_BYTES_MAX: u64 = 64 << 10;

pub struct Masking {
    masker: Masker,
    /// Whether a key may have fields to mask, and is not masked as a whole.
    searches_keys: bool,
}

impl Masking {
    pub fn of(options: &Options) -> Result<Option<Masking>> {
        let masks = &options.masks;
        if masks.is_empty() {
            return Ok(None);
        }
        let secret = match &options.mask_key_file {
            Some(path) => read_secret(path).map_err(|cause| CopyError::MaskKey { path: path.clone(), cause })?,
            None => ottla_security::random::<32>().to_vec(),
        };
        let searches_keys = masks.iter().all(|it| it != "@key") && masks.iter().any(|it| !it.starts_with("@header."));
        Ok(Some(Masking { masker: Masker::new(masks, &secret).map_err(CopyError::Mask)?, searches_keys }))
    }

    /// Masks a record, given the schemas of its key and its value.
    pub fn record(
        &mut self,
        record: &ConsumerRecord<'_>,
        [of_key, of_value]: [Option<(&Schema, Framing<'_>)>; 2],
        headers: &[(&[u8], Option<&[u8]>)],
    ) -> Result<Masked> {
        let ConsumerRecord { partition, offset, fields, .. } = *record;
        // The masker would pass such a key on as plain bytes, with its fields in the clear.
        if self.searches_keys && of_key.is_none() && Side::Key.framing(&fields).is_some_and(|it| it.is_plausible()) {
            return Err(CopyError::UnknownKeySchema { partition: partition.clone(), offset });
        }
        let key = fields.key.map(|bytes| Part { bytes, encoding: of_key.map(encoding) });
        let value = fields.value.map(|bytes| Part { bytes, encoding: of_value.map(encoding) });
        self.masker.record(key, value, headers).map_err(|cause| CopyError::MaskRecord {
            partition: partition.clone(),
            offset,
            cause: Box::new(cause),
        })
    }

    pub fn finish(&self) -> Result<()> {
        self.masker.finish().map_err(CopyError::Mask)
    }
}

fn encoding<'a>((schema, framing): (&'a Schema, Framing<'a>)) -> Encoding<'a> {
    let schema = match schema {
        Schema::Avro(schema) => mask::Schema::Avro(schema),
        Schema::Protobuf(schema) => mask::Schema::Protobuf(schema),
        Schema::Json(schema) => mask::Schema::Json(schema),
    };
    Encoding { schema, prefix_bytes: framing.prefix_bytes, header_indexes: framing.indexes }
}

fn read_secret(path: &Path) -> io::Result<Vec<u8>> {
    let mut secret = Vec::new();
    if File::open(path)?.take(SECRET_BYTES_MAX + 1).read_to_end(&mut secret)? as u64 > SECRET_BYTES_MAX {
        return Err(io::Error::other(format!("it has more than {SECRET_BYTES_MAX} bytes")));
    }
    // An editor may add or convert the final line break, which must not change the pseudonyms.
    Ok(secret.trim_ascii_end().to_vec())
}
