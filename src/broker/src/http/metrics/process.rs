//! Metrics of the process: what the kernel has counted, and how busy the data workers are.

use super::page::{Gauge, Page};
use ottla_base::clock::Now;
use ottla_base::sync::Mutex;
use ottla_os::{limits, usage};
use std::fmt;
use tokio::runtime::Handle;

/// The idle ratio is averaged over at least this time, or over the node's uptime if that is shorter.
const WINDOW_MS: u64 = 30_000;

#[derive(Debug)]
pub(super) struct Process {
    data: Handle,
    commit: &'static str,
    start_ms: i64,
    /// Two earlier samples, oldest first. Each has its time and the total busy time per worker, in milliseconds.
    readings: Mutex<[(u64, f64); 2]>,
}

impl Process {
    pub(super) fn new(data: Handle, commit: &'static str, now: Now) -> Process {
        Process { data, commit, start_ms: now.wall_ms, readings: Mutex::new([(now.mono_ms, 0.0); 2]) }
    }

    pub(super) fn write(&self, page: &mut Page<'_>, now: Now) -> fmt::Result {
        let build = vec![("commit", self.commit.to_owned()), ("version", env!("CARGO_PKG_VERSION").to_owned())];
        page.family(
            "ottla_build_info",
            "Always 1. The labels have Ottla's version and commit.",
            Gauge,
            &mut [(build, 1.0)].into_iter(),
        )?;
        // The same threads read sockets and handle requests. Strimzi's rules turn the second name into the third.
        let idle = self.idle_share(now.mono_ms);
        let help = "The share of recent time in which the threads for sockets and requests were idle, from 0 to 1.";
        page.gauge("kafka.server:KafkaRequestHandlerPool:RequestHandlerAvgIdle-Percent", help, idle)?;
        page.gauge("kafka.network:SocketServer:NetworkProcessorAvgIdlePercent", help, idle)?;
        page.gauge("kafka.network:SocketServer:NetworkProcessorAvgIdle-Percent", help, idle)?;
        page.gauge(
            "kafka.server:app-info:start-time-ms",
            "When the node started, in milliseconds since 1970.",
            self.start_ms as f64,
        )?;
        page.gauge(
            "process_start_time_seconds",
            "When the node started, in seconds since 1970.",
            self.start_ms as f64 / 1e3,
        )?;
        page.counter(
            "process_cpu_seconds",
            "User and system CPU time of the process, in seconds.",
            usage::cpu_time().as_secs_f64(),
        )?;
        let usage = usage::read();
        let known = [
            ("process_max_fds", "The limit of open file descriptors.", limits::open_files_max()),
            ("process_open_fds", "Open file descriptors, including sockets.", usage.open_files),
            ("process_resident_memory_bytes", "Resident memory of the process, in bytes.", usage.resident_bytes),
            (
                "kafka.server:KafkaServer:linux-disk-read-bytes",
                "Bytes that the process has read from disks, without hits in the page cache.",
                usage.disk_read_bytes,
            ),
            (
                "kafka.server:KafkaServer:linux-disk-write-bytes",
                "Bytes that the process has written to disks.",
                usage.disk_written_bytes,
            ),
        ];
        known
            .into_iter()
            .try_for_each(|(name, help, value)| value.map_or(Ok(()), |value| page.gauge(name, help, value as f64)))
    }

    fn idle_share(&self, now_ms: u64) -> f64 {
        let runtime = self.data.metrics();
        let workers = runtime.num_workers();
        let busy_s: f64 = (0..workers).map(|worker| runtime.worker_total_busy_duration(worker).as_secs_f64()).sum();
        let busy_ms = 1e3 * busy_s / ottla_server::replica::blocking::regular_workers(&self.data) as f64;
        let mut readings = self.readings.lock();
        if now_ms >= readings[1].0 + WINDOW_MS {
            *readings = [readings[1], (now_ms, busy_ms)];
        }
        let (then_ms, busy_then_ms) = readings[0];
        (1.0 - (busy_ms - busy_then_ms) / now_ms.saturating_sub(then_ms).max(1) as f64).clamp(0.0, 1.0)
    }
}
