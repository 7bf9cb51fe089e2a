//! Decides whether a broker's log directories can take writes. Pure.
//!
//! A replica on a full disk stays in the ISR until a write fails, so the metadata of an idle cluster does not show it.
//! The thresholds are those of the broker ([`ottla_storage::log_dirs::space`]). Apache Kafka has no margin, but takes a
//! directory offline when it fills up, so it is held to the default one.

use crate::doctor::observation::BrokerView;
use crate::doctor::snapshot::{self, Disk};
use crate::words::bytes;
use ottla_client::TopicPartition;
use ottla_os::file::Space;
use ottla_storage::log_dirs::space::{FULL_BELOW_BYTES, Volume, may_use_margin};
use std::fmt;
use std::path::Path;

/// What to assume about a directory whose free space was not reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unmeasured {
    HasSpace,
    IsFull,
}

/// A log directory that keeps replicas or a voter from counting.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DiskFault {
    pub broker: i32,
    pub path: String,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Offline,
    Full { free_bytes: u64, needed_bytes: u64, writer: Writer },
    Unmeasured,
}

/// What a full directory can no longer write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Writer {
    UserTopics,
    InternalTopics,
    MetadataLog,
}

/// The log directories of one broker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disks<'a> {
    pub broker: i32,
    pub view: &'a BrokerView,
    pub unmeasured: Unmeasured,
}

impl Disks<'_> {
    /// Whether the broker has the partition's log open, and can append to it.
    pub(super) fn can_write(&self, partition: &TopicPartition) -> bool {
        self.holder(partition).is_some() && self.faults_of(partition).is_empty()
    }

    /// Returns the directories that keep the broker from writing this partition. If it has no log of the partition,
    /// any offline directory may be the cause.
    pub(super) fn faults_of(&self, partition: &TopicPartition) -> Vec<DiskFault> {
        let Some(disk) = self.holder(partition) else {
            let offline = self.view.disks.iter().filter(|disk| disk.is_offline);
            return offline.map(|disk| self.fault(disk, Kind::Offline)).collect();
        };
        let writer = if may_use_margin(&partition.topic) { Writer::InternalTopics } else { Writer::UserTopics };
        let own = || self.shortage(disk, writer, |volume| volume.bytes_needed_by(&partition.topic));
        // A broker that cannot write its metadata log leaves every ISR.
        self.metadata_fault().or_else(own).into_iter().collect()
    }

    /// Returns why the metadata log cannot be written. Brokers report only the volumes of `log.dirs`, so this finds
    /// nothing if the log is elsewhere.
    pub(super) fn metadata_fault(&self) -> Option<DiskFault> {
        let configured = Path::new(self.view.settings.metadata_dir.as_ref()?);
        // Brokers report absolute paths.
        let configured = configured.strip_prefix(".").unwrap_or(configured);
        let disk = self.view.disks.iter().find(|disk| Path::new(&disk.path).ends_with(configured))?;
        if disk.is_offline {
            return Some(self.fault(disk, Kind::Offline));
        }
        self.shortage(disk, Writer::MetadataLog, |_| FULL_BELOW_BYTES)
    }

    fn holder(&self, partition: &TopicPartition) -> Option<&Disk> {
        self.view.disks.iter().find(|disk| disk.partitions.contains(partition))
    }

    fn shortage(&self, disk: &Disk, writer: Writer, needed_bytes: impl Fn(Volume) -> u64) -> Option<DiskFault> {
        let Some(snapshot::Volume { total_bytes, free_bytes }) = disk.volume else {
            return (self.unmeasured == Unmeasured::IsFull).then(|| self.fault(disk, Kind::Unmeasured));
        };
        let space = Space { total_bytes, usable_bytes: free_bytes, ..Space::default() };
        let needed_bytes = needed_bytes(Volume::of(space, self.view.settings.margin_bytes));
        (free_bytes < needed_bytes).then(|| self.fault(disk, Kind::Full { free_bytes, needed_bytes, writer }))
    }

    fn fault(&self, disk: &Disk, kind: Kind) -> DiskFault {
        DiskFault { broker: self.broker, path: disk.path.clone(), kind }
    }
}

impl DiskFault {
    pub(super) fn is_unmeasured(&self) -> bool {
        self.kind == Kind::Unmeasured
    }
}

impl fmt::Display for DiskFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Log directory {} of broker {} ", self.path, self.broker)?;
        match self.kind {
            Kind::Offline => f.write_str("is offline. Repair or replace its disk, and restart that broker."),
            Kind::Unmeasured => f.write_str("does not report its free space."),
            Kind::Full { free_bytes, needed_bytes, writer } => {
                let needs = match writer {
                    Writer::UserTopics => "user topics need",
                    Writer::InternalTopics => "internal topics need",
                    Writer::MetadataLog => "the metadata log needs",
                };
                write!(
                    f,
                    "is full: it has {} free, and {needs} {}. Free disk space on that volume, lower retention, or \
                     delete topics or records.",
                    bytes(free_bytes),
                    bytes(needed_bytes)
                )
            }
        }
    }
}
