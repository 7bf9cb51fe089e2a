//! The hosts that an entry is for: all, one address, or a range (`CidrUtils`).

use super::WILDCARD;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// An address as Java writes it: IPv6 with all eight groups.
pub fn java_text(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|group| format!("{group:x}")).join(":"),
    }
}

/// The host of an entry, parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hosts {
    All,
    /// A CIDR range: an address and a prefix length.
    Range(IpAddr, u8),
    /// Matches no client. Kafka compares hosts as text, so a host name, or an address not in Java's format, never
    /// matches.
    None,
}

impl Hosts {
    pub(crate) fn of(text: &str) -> Hosts {
        match text.parse::<IpAddr>() {
            _ if text == WILDCARD => Hosts::All,
            Ok(address) if java_text(address) == text => {
                Hosts::Range(address, if address.is_ipv4() { 32 } else { 128 })
            }
            _ => Hosts::range(text).unwrap_or(Hosts::None),
        }
    }

    /// Parses a CIDR range, `address/bits`. The error messages are those of Apache Commons Net.
    pub fn range(text: &str) -> Result<Hosts, String> {
        let unparsable = || format!("Could not parse [{text}]");
        let (address, bits) = text.split_once('/').ok_or_else(unparsable)?;
        let number = |digits: &str, len_max: usize, max: u8| {
            let is_number = digits.len() <= len_max && digits.bytes().all(|digit| digit.is_ascii_digit());
            let value: u32 = digits.parse().ok().filter(|_| is_number).ok_or_else(unparsable)?;
            u8::try_from(value)
                .ok()
                .filter(|value| *value <= max)
                .ok_or(format!("Value [{value}] not in range [0,{max}]"))
        };
        if address.contains(':') {
            let bits: i32 = bits.parse().map_err(|_| format!("{} - invalid prefix length", unparsable()))?;
            let bits = u8::try_from(bits).ok().filter(|bits| *bits <= 128);
            let bits = bits.ok_or(format!("{} - prefix length must be between 0 and 128", unparsable()))?;
            let parsed = address.parse::<Ipv6Addr>().map_err(|_| format!("Could not parse [{address}]"))?;
            return match parsed.to_ipv4_mapped() {
                Some(_) => Err(format!("Could not parse [{address}] - not an IPv6 address")),
                None => Ok(Hosts::Range(parsed.into(), bits)),
            };
        }
        let parts: [&str; 4] = address.split('.').collect::<Vec<_>>().try_into().map_err(|_| unparsable())?;
        let [a, b, c, d] = parts.map(|part| number(part, 3, 255));
        Ok(Hosts::Range(Ipv4Addr::new(a?, b?, c?, d?).into(), number(bits, 2, 32)?))
    }

    /// Whether `address` is one of these hosts. It must not be an IPv4-mapped IPv6 address.
    pub(crate) fn contains(self, address: IpAddr) -> bool {
        match (self, address) {
            (Hosts::All, _) => true,
            (Hosts::Range(IpAddr::V4(own), bits), IpAddr::V4(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros() >= bits.into()
            }
            (Hosts::Range(IpAddr::V6(own), bits), IpAddr::V6(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros() >= bits.into()
            }
            _ => false,
        }
    }
}
