//! Share groups at the leaders of partitions (KIP-932).

pub mod dead_letters;
