//! The tasks that a member has, or is to have. A task is one partition of all topics that a subtopology reads.

use crate::group::modern::Assignment;
use std::sync::Arc;

/// Tasks of one role as requests and records list them: (subtopology, partitions).
pub type TaskList = Vec<(String, Vec<i32>)>;
/// One list for each of [`Role::ALL`].
pub type TaskLists = [TaskList; 3];

/// The role in which a member holds a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The member runs the task.
    Active,
    /// The member keeps a copy of the task's state.
    Standby,
    /// The member builds up the task's state in order to run it. Only a later Kafka assigns such tasks.
    Warmup,
}

impl Role {
    pub(crate) const ALL: [Role; 3] = [Role::Active, Role::Standby, Role::Warmup];
}

/// One task in [`Tasks`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    pub role: Role,
    pub subtopology: Arc<str>,
    pub partition: i32,
    /// The member's epoch when it got an active task. 0 for the other roles, and in a target assignment.
    pub epoch: i32,
}

impl Task {
    fn key(&self) -> (Role, &str, i32) {
        (self.role, &self.subtopology, self.partition)
    }
}

/// A set of tasks. Invariant: they are sorted, and each is there once in a role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tasks(Vec<Task>);

impl Tasks {
    pub(crate) const EMPTY: Tasks = Tasks(Vec::new());

    pub fn new(mut all: Vec<Task>) -> Tasks {
        all.sort_unstable();
        all.dedup_by(|one, other| one.key() == other.key());
        all.shrink_to_fit();
        Tasks(all)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn all(&self) -> &[Task] {
        &self.0
    }

    pub(crate) fn get(&self, role: Role, subtopology: &str, partition: i32) -> Option<&Task> {
        self.0.get(self.0.binary_search_by(|one| one.key().cmp(&(role, subtopology, partition))).ok()?)
    }

    /// Whether the set has the task in its role, at any epoch.
    pub(crate) fn has(&self, one: &Task) -> bool {
        self.has_as(one.role, one)
    }

    pub(crate) fn has_as(&self, role: Role, one: &Task) -> bool {
        self.get(role, &one.subtopology, one.partition).is_some()
    }

    /// Whether both sets have the same tasks in the same roles, at any epochs.
    pub(crate) fn are_the_same_as(&self, other: &Tasks) -> bool {
        self.0.iter().map(Task::key).eq(other.0.iter().map(Task::key))
    }

    pub(crate) fn has_any_of(&self, lists: &TaskLists) -> bool {
        entries(lists).any(|(role, id, partitions)| partitions.iter().any(|at| self.get(role, id, *at).is_some()))
    }

    pub(crate) fn has_all_of(&self, lists: &TaskLists) -> bool {
        entries(lists).all(|(role, id, partitions)| {
            self.0.binary_search_by(|one| (one.role, &*one.subtopology).cmp(&(role, id))).is_ok()
                && partitions.iter().all(|at| self.get(role, id, *at).is_some())
        })
    }

    pub(crate) fn are_those_of(&self, lists: &TaskLists) -> bool {
        self.has_all_of(lists) && entries(lists).map(|(.., partitions)| partitions.len()).sum::<usize>() == self.0.len()
    }

    /// Splits the set into the tasks that satisfy `passes` and the rest.
    pub(crate) fn split(&self, passes: &dyn Fn(&Task) -> bool) -> (Tasks, Tasks) {
        let (passed, others) = self.0.iter().cloned().partition(passes);
        (Tasks(passed), Tasks(others))
    }

    pub(crate) fn with(&self, more: &Tasks) -> Tasks {
        Tasks::new([self.all(), more.all()].concat())
    }

    /// The tasks of a role, in one slice for each subtopology. No slice is empty.
    pub(crate) fn by_subtopology(&self, role: Role) -> impl Iterator<Item = &[Task]> {
        let chunks = self.0.chunk_by(|one, next| (one.role, &one.subtopology) == (next.role, &next.subtopology));
        chunks.filter(move |chunk| chunk[0].role == role)
    }

    /// The tasks as sorted lists.
    pub fn lists(&self) -> TaskLists {
        let entry = |all: &[Task]| (all[0].subtopology.to_string(), all.iter().map(|one| one.partition).collect());
        Role::ALL.map(|role| self.by_subtopology(role).map(entry).collect())
    }

    /// The tasks as lists with the subtopologies in the order of Java's hash maps, as in Kafka's heartbeat response.
    pub(crate) fn hashed_lists(&self) -> TaskLists {
        let mut lists = self.lists();
        lists.iter_mut().for_each(|list| ottla_java::hash_order(list, |(id, _)| ottla_java::string_hash(id)));
        lists
    }

    /// The memory that the tasks take.
    pub(crate) fn bytes(&self) -> usize {
        let names = Role::ALL.iter().flat_map(|role| self.by_subtopology(*role)).map(|all| all[0].subtopology.len());
        size_of_val(self.all()) + names.sum::<usize>()
    }
}

impl Assignment for Tasks {
    fn empty() -> &'static Tasks {
        static EMPTY: Tasks = Tasks::EMPTY;
        &EMPTY
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn at_epoch(&self, epoch: i32) -> Tasks {
        let at_epoch = |one: &Task| Task { epoch: if one.role == Role::Active { epoch } else { 0 }, ..one.clone() };
        Tasks(self.0.iter().map(at_epoch).collect())
    }
}

/// Each entry of the lists: (role, subtopology, partitions).
pub(crate) fn entries(lists: &TaskLists) -> impl Iterator<Item = (Role, &str, &[i32])> {
    let lists = Role::ALL.into_iter().zip(lists);
    lists.flat_map(|(role, list)| list.iter().map(move |(id, partitions)| (role, id.as_str(), partitions.as_slice())))
}
