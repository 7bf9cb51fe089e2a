//! Metrics of the memory limit, and of the budgets that it sizes.

use super::page::{Gauge, Page};
use ottla_server::node::Node;
use ottla_server::node::memory::{BudgetUse, budgets};
use std::fmt;

pub(super) fn write(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    if let Some(bytes) = node.config.memory_plan().available_bytes() {
        page.gauge("ottla_memory_limit_bytes", "The memory limit that sizes the budgets, in bytes.", bytes as f64)?;
    }
    if let Some(bytes) = ottla_os::memory::anonymous_bytes() {
        let help = "Resident memory of the process that no file backs, in bytes.";
        page.gauge("ottla_memory_anonymous_bytes", help, bytes as f64)?;
    }
    let budgets = budgets(node);
    let mut family = |name: &str, help: &str, bytes: fn(&BudgetUse) -> usize| {
        let mut samples = budgets.iter().map(|it| (vec![("budget", it.name.to_owned())], bytes(it) as f64));
        page.family(name, help, Gauge, &mut samples)
    };
    family("ottla_memory_budget_size_bytes", "The size of a memory budget, in bytes.", |it| it.size_bytes)?;
    family("ottla_memory_budget_used_bytes", "The bytes of a memory budget that are in use.", |it| it.used_bytes)
}
