//! Kafka's built-in deserializers. Each formats its result like Java's `toString`.
//!
//! Lists, windowed keys and encodings other than UTF-8 are not supported. In those cases an error is logged and the raw
//! bytes are printed, as when Kafka's tool cannot load a class.

use ottla_base::ids::Uuid;
use ottla_client::Properties;
use ottla_java::double_text;

use super::log_error;
use crate::failure::Exception;

type ToText = fn(&[u8]) -> Result<String, Exception>;

/// Converts bytes to text. `None` prints the raw bytes.
#[derive(Clone, Copy)]
pub(super) struct Deserializer(Option<ToText>);

impl Deserializer {
    /// Returns the deserializer for `part`, which is `key`, `value` or `headers`. If it is unsupported, this logs an
    /// error and falls back to printing raw bytes.
    pub(super) fn new(properties: &Properties, part: &str) -> Deserializer {
        let found = Deserializer::find(properties, part).unwrap_or_else(|why| {
            let class = &properties[&format!("{part}.deserializer")];
            let message = format!("Unable to instantiate a deserializer from {class}");
            log_error("org.apache.kafka.tools.consumer.DefaultMessageFormatter", &message, &why.trace());
            None
        });
        found.unwrap_or(Deserializer(None))
    }

    /// Returns the deserializer that is configured for `part`, if there is one.
    pub(super) fn find(properties: &Properties, part: &str) -> Result<Option<Deserializer>, Exception> {
        let key = format!("{part}.deserializer");
        let Some(class) = properties.get(&key) else { return Ok(None) };
        let mut encodings = properties
            .iter()
            .filter(|(name, _)| name.starts_with(&format!("{key}.")) && name.ends_with(".deserializer.encoding"));
        let found = match encodings.find(|(_, encoding)| !encoding.replace('-', "").eq_ignore_ascii_case("utf8")) {
            Some((_, encoding)) => Err(invalid(format!("Unsupported encoding {encoding}"))),
            None => of_class(class).ok_or_else(|| Exception::new("java.lang.ClassNotFoundException", class)),
        };
        found.map(Some)
    }

    pub(super) fn write(self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), Exception> {
        match self.0 {
            Some(to_text) => out.extend(to_text(bytes)?.as_bytes()),
            None => out.extend(bytes),
        }
        Ok(())
    }
}

fn of_class(class: &str) -> Option<Deserializer> {
    let to_text: ToText = match class
        .strip_prefix("org.apache.kafka.common.serialization.")?
        .strip_suffix("Deserializer")?
    {
        "String" => |bytes| Ok(String::from_utf8_lossy(bytes).into_owned()),
        "Short" => |bytes| Ok(i16::from_be_bytes(exactly(bytes, "Short")?).to_string()),
        "Integer" => |bytes| Ok(i32::from_be_bytes(exactly(bytes, "Integer")?).to_string()),
        "Long" => |bytes| Ok(i64::from_be_bytes(exactly(bytes, "Long")?).to_string()),
        // Convert through the shortest decimal form, because widening to f64 would add digits.
        "Float" => {
            |bytes| Ok(double_text(f32::from_be_bytes(exactly(bytes, "")?).to_string().parse().unwrap_or(f64::NAN)))
        }
        "Double" => |bytes| Ok(double_text(f64::from_be_bytes(exactly(bytes, "")?))),
        "Boolean" => boolean,
        "UUID" => |bytes| {
            Ok(Uuid::try_parse_ascii(bytes).map_err(|_| invalid("Error parsing data into UUID".into()))?.to_string())
        },
        "Bytes" => |bytes| Ok(bytes.iter().copied().map(escaped).collect()),
        "ByteBuffer" => |bytes| Ok(format!("java.nio.HeapByteBuffer[pos=0 lim={0} cap={0}]", bytes.len())),
        "Void" => |_| Err(Exception::illegal_argument("Data should be null for a VoidDeserializer.")),
        // Java prints the array's identity hash, which is useless, so print the bytes.
        "ByteArray" => return Some(Deserializer(None)),
        _ => return None,
    };
    Some(Deserializer(Some(to_text)))
}

fn boolean(bytes: &[u8]) -> Result<String, Exception> {
    match i8::from_be_bytes(exactly(bytes, "Boolean")?) {
        byte @ (0 | 1) => Ok((byte == 1).to_string()),
        byte => Err(invalid(format!("Unexpected byte received by BooleanDeserializer: {byte}"))),
    }
}

fn escaped(byte: u8) -> String {
    if matches!(byte, b' '..=b'~') && byte != b'\\' { char::from(byte).into() } else { format!("\\x{byte:02X}") }
}

fn exactly<const N: usize>(bytes: &[u8], name: &str) -> Result<[u8; N], Exception> {
    bytes.try_into().map_err(|_| invalid(format!("Size of data received by {name}Deserializer is not {N}")))
}

fn invalid(message: String) -> Exception {
    Exception::kafka("errors.SerializationException", message)
}
