//! Finds the memory that the container or the machine has, and fits the threads and the allocator to the node's limit.

use super::error::{StartError, failed};
use super::options::Options;
use ottla_config::BrokerConfig;
use ottla_config::layers::{ContainerMemory, MEMORY_LIMIT};
use ottla_config::memory::NODES_VARIABLE;
use ottla_server::limits;
use std::num::NonZeroU64;
use std::path::Path;
use tracing::info;

/// The directory that stands for `/` when memory limits are read, so that tests do not depend on their machine.
const ROOT_VARIABLE: &str = "OTTLA_TEST_CGROUP_ROOT";

/// Makes this node's part of the container's limit, or of a smaller machine, the default of `memory.limit.bytes`.
pub(super) fn detect(config: &mut BrokerConfig, options: &Options) -> Result<(), StartError> {
    let nodes = options.variable(NODES_VARIABLE).unwrap_or("1");
    let invalid = |_| failed(format!("{NODES_VARIABLE} is {nodes:?}, but must be a number of nodes, 1 or more"));
    let nodes: NonZeroU64 = nodes.parse().map_err(invalid)?;
    let root = Path::new(options.variable(ROOT_VARIABLE).unwrap_or("/"));
    let of_cgroup = ottla_os::cgroup::memory_limit(root).map(|limit| {
        let source = format!("the container's limit in {}", limit.file.display());
        ContainerMemory { bytes: limit.bytes, source, is_physical: false }
    });
    let of_machine = ottla_os::memory::physical_bytes(root).map(|bytes| ContainerMemory {
        bytes,
        source: "the machine's physical memory".to_owned(),
        is_physical: true,
    });
    let container = of_cgroup.into_iter().chain(of_machine).min_by_key(|it| it.bytes).map(|lowest| {
        let divided = if nodes.get() > 1 { format!(", divided among {nodes} nodes") } else { String::new() };
        ContainerMemory { bytes: lowest.bytes / nodes, source: lowest.source + &divided, ..lowest }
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
    let Some(limit_bytes) = plan.available_bytes() else { return };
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
