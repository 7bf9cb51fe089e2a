//! Finds the container's memory limit, and fits the threads and the allocator of the process to the node's limit.

use super::error::{StartError, failed};
use super::options::Options;
use crate::limits;
use ottla_base::config::BrokerConfig;
use ottla_base::config::layers::{ContainerMemory, MEMORY_LIMIT};
use ottla_base::config::memory::NODES_VARIABLE;
use std::num::NonZeroU64;
use std::path::Path;
use tracing::info;

/// The directory that stands for `/` when the cgroup's files are read, so that tests do not depend on their machine.
const ROOT_VARIABLE: &str = "OTTLA_TEST_CGROUP_ROOT";

/// Makes this node's part of the container's limit the default of `memory.limit.bytes`.
pub(super) fn detect(config: &mut BrokerConfig, options: &Options) -> Result<(), StartError> {
    let nodes = options.variable(NODES_VARIABLE).unwrap_or("1");
    let invalid = |_| failed(format!("{NODES_VARIABLE} is {nodes:?}, but must be a number of nodes, 1 or more"));
    let nodes: NonZeroU64 = nodes.parse().map_err(invalid)?;
    let root = Path::new(options.variable(ROOT_VARIABLE).unwrap_or("/"));
    let container = ottla_os::cgroup::memory_limit(root).map(|limit| {
        let divided = if nodes.get() > 1 { format!(", divided among {nodes} nodes") } else { String::new() };
        let source = format!("the container's limit in {}{divided}", limit.file.display());
        ContainerMemory { bytes: limit.bytes / nodes, source }
    });
    config.settings = std::mem::take(&mut config.settings).with_container_memory(container);
    Ok(())
}

/// Applies the parts of the plan that affect the whole process. Call it before the data runtime is built.
pub(super) fn apply_to_process(config: &BrokerConfig) {
    let plan = config.memory_plan();
    limits::limit_cores(plan.cores_max());
    ottla_base::work_memory::limit(plan.shared_work_bytes(), plan.job_bytes());
    if plan.limit_bytes().is_some() {
        limits::disk_reads::limit(plan.blocking_threads_max());
    }
    if let Some(bytes) = plan.allocator_bytes() {
        // The control runtime and the controller are busy beside the data workers.
        ottla_os::memory::limit_retained(bytes, limits::cores() + 2);
    }
}

pub(super) fn log(config: &BrokerConfig) {
    let plan = config.memory_plan();
    let Some(limit_bytes) = plan.limit_bytes() else { return };
    let source = match (config.settings.get(MEMORY_LIMIT), config.settings.container_memory()) {
        (None, Some(container)) => container.source.clone(),
        _ => format!("{MEMORY_LIMIT} was set {}", config.settings.origin(MEMORY_LIMIT)),
    };
    info!(
        target: "kafka.server.KafkaConfig",
        "The memory limit is {} MiB ({source}). Requests may use {} MiB, and compaction {} MiB.",
        limit_bytes >> 20,
        plan.request_bytes() >> 20,
        plan.compaction_bytes() >> 20
    );
}
