//! The statistics behind Kafka's quotas: a windowed rate (`Rate` over a `WindowedSum`), and a token bucket
//! (`TokenBucket`).
//!
//! The same numbers as Kafka's classes, to the last bit: see the recording beside the tests.

use ottla_base::java;

/// How many windows there are, and how long each is (`quota.window.num`, `quota.window.size.seconds`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Windows {
    /// At least one.
    pub samples: usize,
    /// At least one.
    pub window_ms: u64,
}

impl Windows {
    pub fn new(samples: usize, seconds: u64) -> Windows {
        Windows { samples: samples.max(1), window_ms: seconds.max(1).saturating_mul(1_000) }
    }

    /// After so long without an event nothing of it is left.
    pub fn span_ms(self) -> u64 {
        (self.samples as u64).saturating_mul(self.window_ms)
    }

    /// All windows but the one that is being filled.
    pub fn span_of_full_ms(self) -> u64 {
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

/// Per second, over the windows.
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
            // One more than are looked at: a sample may overlap the start of the span.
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

    /// The rate now.
    pub fn measure(&mut self, now_ms: u64, windows: Windows) -> f64 {
        self.purge(now_ms, windows);
        let total = self.samples.iter().fold(0.0, |total, sample| total + sample.value);
        total / (self.window_size_ms(now_ms, windows) as f64 / 1_000.0)
    }

    /// The rate now, over the time since the oldest event that counts, at least one window (`SimpleRate`).
    pub fn measure_since_first(&mut self, now_ms: u64, windows: Windows) -> f64 {
        self.purge(now_ms, windows);
        let total = self.samples.iter().fold(0.0, |total, sample| total + sample.value);
        let oldest = self.samples.iter().map(|sample| sample.start_ms).min().unwrap_or(now_ms);
        total / (now_ms.saturating_sub(oldest).max(windows.window_ms) as f64 / 1_000.0)
    }

    /// Milliseconds until the rate would be `limit` again if nothing came; 0 while it is not above.
    pub fn throttle_ms(&mut self, limit: f64, now_ms: u64, windows: Windows) -> i64 {
        let rate = self.measure(now_ms, windows);
        if rate <= limit {
            return 0;
        }
        java::round((rate - limit) / limit * self.window_size_ms(now_ms, windows) as f64)
    }

    fn purge(&mut self, now_ms: u64, windows: Windows) {
        let age_max = windows.span_ms();
        for sample in &mut self.samples {
            if now_ms.saturating_sub(sample.last_event_ms) >= age_max {
                *sample = Sample::new(now_ms);
            }
        }
    }

    /// Windows that have not passed yet count as if nothing had come in them.
    fn window_size_ms(&self, now_ms: u64, windows: Windows) -> u64 {
        let oldest = self.samples.iter().map(|sample| sample.start_ms).min().unwrap_or(now_ms);
        let elapsed = now_ms.saturating_sub(oldest);
        let full = elapsed / windows.window_ms;
        let full_min = windows.samples as u64 - 1;
        elapsed.saturating_add(full_min.saturating_sub(full) * windows.window_ms).max(1)
    }
}

/// Tokens that come back at the rate of the limit, as many as all windows may take.
#[derive(Clone, Debug, Default)]
pub struct TokenBucket {
    /// Tokens left, and when that was; `None` before the first use: it is full then.
    state: Option<(f64, u64)>,
}

impl TokenBucket {
    /// Takes tokens, also those that are not there.
    pub fn record(&mut self, value: f64, limit: f64, now_ms: u64, windows: Windows) {
        let tokens = self.measure(limit, now_ms, windows);
        self.state = Some(((tokens - value).min(burst(limit, windows)), now_ms));
    }

    /// Tokens left.
    pub fn measure(&mut self, limit: f64, now_ms: u64, windows: Windows) -> f64 {
        let full = burst(limit, windows);
        let tokens = match self.state {
            None => full,
            Some((tokens, at_ms)) => (tokens + limit * (now_ms.saturating_sub(at_ms) as f64 / 1_000.0)).min(full),
        };
        self.state = Some((tokens, now_ms));
        tokens
    }

    /// Milliseconds until nothing is owed any more; `None` while nothing is.
    pub fn throttle_ms(&mut self, limit: f64, now_ms: u64, windows: Windows) -> Option<i64> {
        let tokens = self.measure(limit, now_ms, windows);
        (tokens < 0.0).then(|| java::round(-tokens / limit * 1_000.0))
    }
}

fn burst(limit: f64, windows: Windows) -> f64 {
    windows.samples as f64 * (windows.window_ms as f64 / 1_000.0) * limit
}
