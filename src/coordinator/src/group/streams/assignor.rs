//! The `sticky` task assignor: tasks stay where their state is, as far as an even load allows.
//!
//! Pure. Ties are broken as Kafka breaks them, by the order of its hash maps and heaps, so that a group that moves
//! between Kafka and Ottla keeps its tasks. `scripts/compat assignor-oracle` compares the results with Kafka's.
//!
//! Invariants: every task is active at one member, and no process has a task twice.

use super::api::TaskOffset;
pub use super::configured::ConfiguredSubtopology;
use super::tasks::{Role, Task, Tasks};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

pub const NAME: &str = "sticky";

/// A member as the assignor sees it.
#[derive(Clone, Copy, Debug)]
pub struct AssignmentMemberSpec<'a> {
    pub id: &'a str,
    /// Members of a process are its threads, and share its disk.
    pub process_id: &'a str,
    pub assigned: &'a Tasks,
    /// The task offsets of the state on the member's disk, sorted.
    pub offsets: &'a [TaskOffset],
}

/// The targets of `members`, in their order. `subtopologies` are sorted by id.
pub fn assign(
    members: &[AssignmentMemberSpec<'_>],
    subtopologies: &[ConfiguredSubtopology],
    standbys: usize,
) -> Vec<Tasks> {
    let order = ottla_java::hash_order_of_indexes(members.len(), 16, &|at| ottla_java::string_hash(members[at].id));
    let slots = slots(members, &order, subtopologies);
    let copies: usize = slots.iter().map(|slot| if slot.is_stateful { 1 + standbys } else { 1 }).sum();
    let mut state = LocalState {
        processes: processes(members, &order),
        process_of: vec![0; members.len()],
        given: vec![Vec::new(); members.len()],
        active: Quota::new(slots.len(), members.len()),
        total: Quota::new(copies, members.len()),
        slots,
    };
    for (at, process) in state.processes.iter().enumerate() {
        process.members.iter().for_each(|member| state.process_of[*member] = at);
    }
    let mut by_partition: Vec<usize> = (0..state.slots.len()).collect();
    by_partition.sort_by_cached_key(|task| state.slots[*task].partition.unsigned_abs() as usize);
    state.give_active(&by_partition);
    state.give_standbys(&by_partition, standbys);
    state.given.into_iter().map(Tasks::new).collect()
}

/// The assignment state of one task. Members and processes are identified by index.
struct Slot {
    subtopology: Arc<str>,
    partition: i32,
    is_stateful: bool,
    ran_at: Option<usize>,
    /// The members that have state of the task: standbys first, then by descending task offset.
    has_state: Vec<((bool, Reverse<i64>), usize)>,
    /// The processes that the task is assigned to.
    hosts: Vec<usize>,
}

/// All tasks, by subtopology and partition.
fn slots(members: &[AssignmentMemberSpec<'_>], order: &[usize], subtopologies: &[ConfiguredSubtopology]) -> Vec<Slot> {
    let mut slots = Vec::new();
    for ConfiguredSubtopology { id, tasks, is_stateful } in subtopologies {
        let id = Arc::<str>::from(id.as_str());
        slots.extend((0..*tasks).map(|partition| Slot {
            subtopology: Arc::clone(&id),
            partition,
            is_stateful: *is_stateful,
            ran_at: None,
            has_state: Vec::new(),
            hosts: Vec::new(),
        }));
    }
    let find =
        |slots: &[Slot], key: (&str, i32)| slots.binary_search_by(|it| (&*it.subtopology, it.partition).cmp(&key));
    for &member in order {
        let AssignmentMemberSpec { assigned, offsets, .. } = members[member];
        let mut states = Vec::new();
        for task in assigned.all() {
            let key = (&*task.subtopology, task.partition);
            match (task.role, find(&slots, key)) {
                (Role::Active, Ok(at)) => slots[at].ran_at = Some(member),
                (Role::Standby, Ok(at)) => {
                    let offset = offsets.binary_search_by(|it| it.task().cmp(&key)).map_or(0, |at| offsets[at].offset);
                    states.push((at, (false, Reverse(offset))));
                }
                _ => {}
            }
        }
        for it in offsets.iter().filter(|it| assigned.get(Role::Standby, &it.subtopology, it.partition).is_none()) {
            states.extend(find(&slots, it.task()).map(|at| (at, (true, Reverse(it.offset)))));
        }
        for (at, rank) in states {
            let others = &mut slots[at].has_state;
            others.insert(others.partition_point(|(other, _)| *other <= rank), (rank, member));
        }
    }
    slots
}

#[derive(Default)]
struct Process {
    members: Vec<usize>,
    tasks: usize,
    /// The members of the process by their load; empty while that is not known.
    idlest: Heap,
}

/// The processes in the order of Kafka's map of them. That map is sized for the members, grows at the next look-up, and
/// puts new keys first in a bucket.
fn processes(members: &[AssignmentMemberSpec<'_>], order: &[usize]) -> Vec<Process> {
    let mut places = BTreeMap::<&str, i32>::new();
    let mut all = Vec::<Process>::new();
    let mut buckets = members.len().next_power_of_two();
    for &member in order {
        if all.len() > buckets * 3 / 4 {
            buckets *= 2;
        }
        let at = places.entry(members[member].process_id).or_insert(all.len() as i32).unsigned_abs() as usize;
        all.resize_with(all.len().max(at + 1), Process::default);
        all[at].members.push(member);
    }
    all.reverse();
    all.sort_by_cached_key(|it| ottla_java::hash_bucket(members[it.members[0]].process_id, buckets as u32) as usize);
    for Process { members: threads, .. } in &mut all {
        let order = ottla_java::hash_order_of_indexes(threads.len(), 16, &|at| {
            ottla_java::string_hash(members[threads[at]].id)
        });
        *threads = order.into_iter().map(|at| threads[at]).collect();
    }
    all
}

/// The remaining tasks, divided evenly among the members that have not reached their quota.
struct Quota {
    tasks: i64,
    members: i64,
}

impl Quota {
    fn new(tasks: usize, members: usize) -> Quota {
        Quota { tasks: tasks as i64, members: members as i64 }
    }

    fn share(&self) -> i64 {
        self.tasks.checked_div(self.members).map_or(0, |share| share + i64::from(self.tasks % self.members > 0))
    }

    fn note(&mut self, tasks_of_member: usize) {
        if tasks_of_member as i64 == self.share() {
            self.tasks -= self.share();
            self.members -= 1;
        }
    }
}

struct LocalState {
    slots: Vec<Slot>,
    processes: Vec<Process>,
    process_of: Vec<usize>,
    given: Vec<Vec<Task>>,
    active: Quota,
    total: Quota,
}

impl LocalState {
    fn give_active(&mut self, by_partition: &[usize]) {
        for &task in by_partition {
            self.give_within_quota(task, Role::Active, self.slots[task].ran_at);
        }
        for &task in by_partition {
            if self.slots[task].hosts.is_empty() {
                self.give_within_quota(task, Role::Active, self.idlest_with_state(task));
            }
        }
        let mut idlest = self.processes_by_load();
        for task in 0..self.slots.len() {
            if self.slots[task].hosts.is_empty() {
                self.give_to_idlest(task, Role::Active, &mut idlest);
            }
        }
    }

    fn give_standbys(&mut self, by_partition: &[usize], standbys: usize) {
        let lacks = |slot: &Slot| slot.is_stateful && slot.hosts.len() <= standbys;
        for &task in by_partition.iter().rev() {
            while lacks(&self.slots[task]) {
                let ran_at = self.slots[task].ran_at.filter(|member| !self.hosts(task, *member));
                if !self.give_within_quota(task, Role::Standby, ran_at)
                    && !self.give_within_quota(task, Role::Standby, self.idlest_with_state(task))
                {
                    break;
                }
            }
        }
        let mut idlest = self.processes_by_load();
        for task in (0..self.slots.len()).rev() {
            while lacks(&self.slots[task]) && self.give_to_idlest(task, Role::Standby, &mut idlest) {}
        }
    }

    /// Whether the process of a member has a task.
    fn hosts(&self, task: usize, member: usize) -> bool {
        self.slots[task].hosts.contains(&self.process_of[member])
    }

    fn is_idler(&self, one: usize, other: usize) -> bool {
        let one = &self.processes[one];
        let other = &self.processes[other];
        one.tasks * other.members.len() < other.tasks * one.members.len()
    }

    fn idlest_with_state(&self, task: usize) -> Option<usize> {
        let members = self.slots[task].has_state.iter().map(|(_, member)| *member);
        members.filter(|member| !self.hosts(task, *member)).reduce(|best, next| {
            let is_better = self.is_idler(self.process_of[next], self.process_of[best])
                && self.given[next].len() < self.given[best].len();
            if is_better { next } else { best }
        })
    }

    fn processes_by_load(&self) -> Heap {
        let mut heap = Heap::default();
        (0..self.processes.len()).for_each(|process| heap.push(process, &|a, b| self.is_idler(a, b)));
        heap
    }

    fn give_within_quota(&mut self, task: usize, role: Role, member: Option<usize>) -> bool {
        let quota = if role == Role::Active { &self.active } else { &self.total };
        let Some(member) = member.filter(|member| (self.given[*member].len() as i64) < quota.share()) else {
            return false;
        };
        self.processes[self.process_of[member]].idlest = Heap::default();
        self.give(task, role, member);
        true
    }

    /// Assigns a task to the least loaded member of the least loaded process that does not have the task. Returns
    /// whether such a process exists.
    fn give_to_idlest(&mut self, task: usize, role: Role, processes: &mut Heap) -> bool {
        let mut taken = Vec::new();
        let mut is_given = false;
        while !is_given && let Some(process) = processes.pop(&|a, b| self.is_idler(a, b)) {
            taken.push(process);
            is_given = !self.slots[task].hosts.contains(&process);
            if is_given {
                self.give_to_process(task, role, process);
            }
        }
        taken.into_iter().rev().for_each(|process| processes.push(process, &|a, b| self.is_idler(a, b)));
        is_given
    }

    fn give_to_process(&mut self, task: usize, role: Role, process: usize) {
        let mut members = std::mem::take(&mut self.processes[process].idlest);
        let has_less = |state: &LocalState, one: usize, other: usize| state.given[one].len() < state.given[other].len();
        if members.0.is_empty() {
            self.processes[process].members.iter().for_each(|at| members.push(*at, &|a, b| has_less(self, a, b)));
        }
        if let Some(member) = members.pop(&|a, b| has_less(self, a, b)) {
            self.give(task, role, member);
            members.push(member, &|a, b| has_less(self, a, b));
        }
        self.processes[process].idlest = members;
    }

    fn give(&mut self, task: usize, role: Role, member: usize) {
        let slot = &mut self.slots[task];
        let process = self.process_of[member];
        slot.hosts.push(process);
        self.processes[process].tasks += 1;
        let given = &mut self.given[member];
        given.push(Task { role, subtopology: Arc::clone(&slot.subtopology), partition: slot.partition, epoch: 0 });
        if role == Role::Active {
            self.active.note(given.len());
        }
        self.total.note(given.len());
    }
}

/// A binary heap, least first, that hands out equals in the order of Java's `PriorityQueue`.
#[derive(Default)]
struct Heap(Vec<usize>);

impl Heap {
    fn push(&mut self, item: usize, is_less: &dyn Fn(usize, usize) -> bool) {
        let mut at = self.0.len();
        self.0.push(item);
        while at > 0 && is_less(item, self.0[(at - 1) / 2]) {
            self.0.swap(at, (at - 1) / 2);
            at = (at - 1) / 2;
        }
    }

    fn pop(&mut self, is_less: &dyn Fn(usize, usize) -> bool) -> Option<usize> {
        let least = (!self.0.is_empty()).then(|| self.0.swap_remove(0))?;
        let mut at = 0;
        while let Some(&left) = self.0.get(2 * at + 1) {
            let child = 2 * at + 1 + usize::from(self.0.get(2 * at + 2).is_some_and(|right| is_less(*right, left)));
            if !is_less(self.0[child], self.0[at]) {
                break;
            }
            self.0.swap(at, child);
            at = child;
        }
        Some(least)
    }
}
