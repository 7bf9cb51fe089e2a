//! The statistics behind Kafka's quotas: a windowed rate (`Rate` over a `WindowedSum`), and a token bucket
//! (`TokenBucket`).
//!
//! The results are bit-for-bit those of Kafka's classes. The tests compare them with the output recorded in
//! `kafka.txt`.

/// How many windows there are, and how long each is (`quota.window.num`, `quota.window.size.seconds`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Windows {
    /// The number of windows, at least 1.
    pub samples: usize,
    /// The length of each window, at least 1 ms.
    pub window_ms: u64,
}

impl Windows {
    pub fn new(samples: usize, seconds: u64) -> Windows {
        Windows { samples: samples.max(1), window_ms: seconds.max(1).saturating_mul(1_000) }
    }

    /// Returns the total length of all windows. A sample expires this long after its last event.
    pub fn span_ms(self) -> u64 {
        (self.samples as u64).saturating_mul(self.window_ms)
    }

    /// Returns the total length of all windows except the current one.
    pub(crate) fn span_of_full_ms(self) -> u64 {
        (self.samples as u64 - 1).saturating_mul(self.window_ms)
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Sample {
    start_ms: u64,
    last_event_ms: u64,
    value: f64,
}

impl Sample {
    fn new(now_ms: u64) -> Sample {
        Sample { start_ms: now_ms, last_event_ms: now_ms, value: 0.0 }
    }
}

/// The per-second rate of the recorded values, measured over the sample windows.
#[derive(Clone, Debug, Default)]
pub struct Rate {
    samples: Vec<Sample>,
    current: usize,
}

impl Rate {
    pub fn record(&mut self, value: f64, now_ms: u64, windows: Windows) {
        if self.samples.is_empty() {
            self.samples.push(Sample::new(now_ms));
        }
        if now_ms.saturating_sub(self.samples[self.current].start_ms) >= windows.window_ms {
            // The ring holds one more sample than there are windows, because the oldest sample may still overlap the
            // measured period.
            self.current = (self.current + 1) % (windows.samples + 1);
            match self.samples.get_mut(self.current) {
                Some(sample) => *sample = Sample::new(now_ms),
                None => self.samples.push(Sample::new(now_ms)),
            }
        }
        let sample = &mut self.samples[self.current];
        sample.value += value;
        sample.last_event_ms = now_ms;
    }

    /// Returns the current rate per second.
    pub(crate) fn measure(&mut self, now_ms: u64, windows: Windows) -> f64 {
        self.purge(now_ms, windows);
        let total = self.samples.iter().fold(0.0, |total, sample| total + sample.value);
        total / (self.window_size_ms(now_ms, windows) as f64 / 1_000.0)
    }

    /// Returns the current rate per second, measured since the oldest unexpired sample began but over at least one
    /// window (`SimpleRate`).
    pub(crate) fn measure_since_first(&mut self, now_ms: u64, windows: Windows) -> f64 {
        self.purge(now_ms, windows);
        let total = self.samples.iter().fold(0.0, |total, sample| total + sample.value);
        let oldest = self.samples.iter().map(|sample| sample.start_ms).min().unwrap_or(now_ms);
        total / (now_ms.saturating_sub(oldest).max(windows.window_ms) as f64 / 1_000.0)
    }

    /// Returns how many milliseconds without new events would bring the rate down to `limit`, or 0 if it is within the
    /// limit.
    pub fn throttle_ms(&mut self, limit: f64, now_ms: u64, windows: Windows) -> i64 {
        let rate = self.measure(now_ms, windows);
        if rate <= limit {
            return 0;
        }
        ottla_java::round((rate - limit) / limit * self.window_size_ms(now_ms, windows) as f64)
    }

    fn purge(&mut self, now_ms: u64, windows: Windows) {
        let age_max = windows.span_ms();
        for sample in &mut self.samples {
            if now_ms.saturating_sub(sample.last_event_ms) >= age_max {
                *sample = Sample::new(now_ms);
            }
        }
    }

    /// Returns the period that the rate is measured over. A short history is padded with empty windows to at least
    /// `samples - 1` windows.
    fn window_size_ms(&self, now_ms: u64, windows: Windows) -> u64 {
        let oldest = self.samples.iter().map(|sample| sample.start_ms).min().unwrap_or(now_ms);
        let elapsed = now_ms.saturating_sub(oldest);
        let full = elapsed / windows.window_ms;
        let full_min = windows.samples as u64 - 1;
        elapsed.saturating_add(full_min.saturating_sub(full) * windows.window_ms).max(1)
    }
}

/// A token bucket that refills at `limit` tokens per second. Its capacity is the amount refilled over the length of all
/// windows.
#[derive(Clone, Debug, Default)]
pub(crate) struct TokenBucket {
    /// The token balance and the time at which it was computed. `None` before the first use, when the bucket is full.
    state: Option<(f64, u64)>,
}

impl TokenBucket {
    /// Removes `value` tokens. The balance may become negative.
    pub(crate) fn record(&mut self, value: f64, limit: f64, now_ms: u64, windows: Windows) {
        let tokens = self.measure(limit, now_ms, windows);
        self.state = Some(((tokens - value).min(burst(limit, windows)), now_ms));
    }

    /// Refills the bucket up to `now_ms`, and returns the token balance.
    pub(crate) fn measure(&mut self, limit: f64, now_ms: u64, windows: Windows) -> f64 {
        let full = burst(limit, windows);
        let tokens = match self.state {
            None => full,
            Some((tokens, at_ms)) => (tokens + limit * (now_ms.saturating_sub(at_ms) as f64 / 1_000.0)).min(full),
        };
        self.state = Some((tokens, now_ms));
        tokens
    }

    /// Returns the milliseconds until a negative balance is back at zero, or `None` if the balance is not negative.
    pub(crate) fn throttle_ms(&mut self, limit: f64, now_ms: u64, windows: Windows) -> Option<i64> {
        let tokens = self.measure(limit, now_ms, windows);
        (tokens < 0.0).then(|| ottla_java::round(-tokens / limit * 1_000.0))
    }
}

fn burst(limit: f64, windows: Windows) -> f64 {
    windows.samples as f64 * (windows.window_ms as f64 / 1_000.0) * limit
}
