//! Injects faults: crashes, pauses, network partitions, clock jumps and lost disks.

use super::world::{CLIENTS, Event, World};
use super::{Load, Run};
use ottla_base::ids::Uuid;
use ottla_disk::SimStorage;

impl World {
    pub(super) fn fault(&mut self) -> Run {
        // Faults are rarer with transactions, which need several partitions to be available at once.
        self.after(100, if self.load == Load::Plain { 500 } else { 1_400 }, Event::Fault);
        if self.has_dedicated_controllers && self.rng.one_in(8) {
            let id = 1 + self.rng.below(3) as i32;
            let ms = 500 + self.rng.below(4_000);
            self.machine(id).held_up_until = self.now + ms;
            self.note(id, || format!("has a controller that waits for its disk, {ms} ms"));
            self.saw("controller held up");
        }
        let (id, other) = (self.any(), self.any());
        match self.rng.below(20) {
            0..=2 => {
                if self.machine(id).process.is_some() {
                    self.die(id);
                }
            }
            3..=5 => {
                // The machine crashes in the middle of a later disk operation.
                let ops = self.rng.below(60);
                let disk = &self.machine(id).disk;
                disk.stop_at(disk.ops() + ops);
            }
            6 | 7 => self.stop_cleanly(id)?,
            8 | 9 => {
                if self.machine(id).process.is_some() {
                    let ms = 100 + self.rng.below(2_500);
                    self.machine(id).paused_until = self.now + ms;
                    self.note(id, || format!("stands still for {ms} ms"));
                    self.saw("process paused");
                }
            }
            10 => {
                self.note(id, || format!("is not heard by {other}"));
                self.saw("cut in one direction");
                self.cuts.insert((id, other));
            }
            11 => {
                self.note(id, || "is cut off".into());
                self.saw("machine cut off");
                for other in self.ids() {
                    self.cuts.extend([(id, other), (other, id)]);
                }
            }
            12 => self.split(id),
            13 => {
                self.note(id, || "is out of clients' reach".into());
                self.saw("cut from clients");
                self.cuts.extend([(id, CLIENTS), (CLIENTS, id)]);
            }
            14..=16 => self.cuts.clear(),
            // A coordinator whose clock is far ahead takes a deleted topic for expired, and stores no outcome for it.
            17 if self.load == Load::Undelete => {}
            17 => {
                let day = 86_400_000;
                self.machine(id).skew_ms = self.rng.below(2 * day) as i64 - day as i64;
                self.saw("clock jumps");
            }
            18 => {
                let machine = self.machine(id);
                machine.is_slow = !machine.is_slow;
                self.saw("follower slow");
            }
            _ => self.lose_disk(id),
        }
        Ok(())
    }

    /// After a rare event on a machine, schedules a crash with a probability of one in `n`.
    pub(super) fn maybe_crash_soon(&mut self, id: i32, n: u64) {
        if !self.is_calm && self.rng.one_in(n) {
            let ops = self.rng.below(25);
            let disk = &self.machine(id).disk;
            disk.stop_at(disk.ops() + ops);
        }
    }

    /// Splits the network into two halves that can both reach only `bridge` outside their own half.
    fn split(&mut self, bridge: i32) {
        self.note(bridge, || "is the only bridge".into());
        self.saw("network split with a bridge");
        let side = |id: i32| id % 2;
        for from in self.ids().filter(|id| *id != bridge) {
            let across = self.ids().filter(|to| *to != bridge && side(*to) != side(from));
            let across: Vec<(i32, i32)> = across.map(|to| (from, to)).collect();
            self.cuts.extend(across);
        }
    }

    /// Restarts a machine with an empty disk, unless a majority of the voters would then be without data.
    fn lose_disk(&mut self, id: i32) {
        let is_voter = self.machine(id).is_voter();
        if is_voter && self.machines.iter().any(|m| m.is_voter() && m.id != id && !m.is_intact) {
            return;
        }
        self.saw("disk lost");
        self.empty_disk(id);
    }

    /// Ends the process, and replaces the machine's disk with an empty one.
    pub(super) fn empty_disk(&mut self, id: i32) {
        let is_voter = self.machine(id).is_voter();
        self.note(id, || "loses its disk".into());
        self.health.has_disk_fault = true;
        let keeps_id = is_voter && self.is_dynamic;
        let directory_id = Uuid::from_u128(u128::from(self.rng.next_u64()) << 64);
        self.outlive(id);
        let held = self.truth.held_by(id);
        let machine = self.machine(id);
        let life = machine.life;
        machine.lost.extend(held.into_iter().map(|key| (key, life)));
        machine.process = None;
        machine.disk = SimStorage::new();
        machine.histories.clear();
        machine.is_intact = false;
        machine.metadata_end = 0;
        if !keeps_id {
            machine.directory_id = directory_id;
        }
        self.format(id);
        self.after(5, 500, Event::Start(id));
    }

    /// Ends all faults.
    pub(super) fn end_faults(&mut self) {
        self.is_calm = true;
        self.cuts.clear();
        self.txn.stragglers.clear();
        self.note(0, || "all is well again".into());
        for id in self.ids() {
            let machine = self.machine(id);
            machine.disk.calm();
            machine.slow_until = 0;
            machine.is_slow = false;
            self.after(0, 50, Event::Start(id));
        }
    }
}
