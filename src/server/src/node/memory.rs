//! Reports the size and the use of each of a node's memory budgets.

use super::Node;

#[derive(Clone, Copy, Debug)]
pub struct BudgetUse {
    pub name: &'static str,
    pub size_bytes: usize,
    pub used_bytes: usize,
}

pub fn budgets(node: &Node) -> Vec<BudgetUse> {
    let plan = node.config.memory_plan();
    let replicas = &node.replicas;
    let share_session_bytes = node.shares.sessions.lock().used_bytes();
    let local = [
        ("requests", node.budget.limit(), node.budget.used()),
        ("responses", node.budget.limit(), node.budget.outgoing()),
        ("peer_requests", node.peer_budget.limit(), node.peer_budget.used()),
        ("enlarged_batches", replicas.enlarged_budget.limit(), replicas.enlarged_budget.used()),
        ("recent_batches", plan.tail_cache_bytes(crate::limits::cores()), replicas.tail_cache_bytes_used()),
        ("replica_fetches", replicas.replica_fetch_bytes_max(), replicas.replica_fetch_bytes_used()),
        ("fetch_sessions", plan.fetch_session_bytes(), node.fetch_sessions.used_bytes()),
        ("share_sessions", plan.share_session_bytes(), share_session_bytes),
        ("compaction", replicas.compaction_bytes_max(), replicas.compaction_bytes_used()),
        ("work", plan.shared_work_bytes() + plan.job_bytes(), ottla_base::work_memory::used_bytes()),
    ];
    let all = local.into_iter().chain(node.remote.iter().flat_map(|remote| remote.budgets()));
    all.map(|(name, size_bytes, used_bytes)| BudgetUse { name, size_bytes, used_bytes }).collect()
}
