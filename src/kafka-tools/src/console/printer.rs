//! The main loop of both console consumers, which polls, formats and writes records.
//!
//! Writes run on the blocking pool, so that heartbeats continue while the reader of a pipe is slow.
//!
//! Invariant: the next poll begins only when all records of the last one are written.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::consumer::{ConsumerRecord, Visit};
use ottla_net::time;

use super::formatter::Formatter;
use super::pipe::{self, Line};
use super::schemas::formatter::SchemaKey;
use super::{Signals, log_error};
use crate::failure::{Exception, Outcome};
use crate::jopt::Options;

/// How much output is buffered for one write.
const WRITE_BYTES: usize = 32 << 10;

/// A consumer, as the printer sees it.
pub(super) trait Records {
    async fn poll(&mut self, visit: Visit<'_>) -> ottla_client::Result<()>;

    /// Called for each record of the last poll that was written completely.
    fn on_written(&mut self, _line: &Line) {}

    /// Called, once the reader has exited, for each record that is incompletely written or still in the pipe. It is
    /// also called for a record whose schema must be fetched first.
    fn on_unread(&mut self, _line: &Line) {}

    async fn close(self);
}

pub(super) struct Printer<'a> {
    formatter: &'a Formatter,
    logger: &'a str,
    /// The verb to log when the tool continues after a record that it cannot format. With `None`, the tool exits.
    on_error: Option<&'a str>,
    count: i64,
    count_max: i64,
    /// Formatted output that has not been written yet.
    text: Vec<u8>,
    written_bytes: u64,
    /// The records of the last poll.
    polled: Vec<Line>,
    /// Records of earlier polls that may still be in the pipe. The pipe's capacity bounds their number.
    unread: VecDeque<Line>,
    is_pipe: bool,
    failure: Option<Exception>,
    /// The record that ended the last poll because its schema must be fetched.
    postponed: Option<(Line, SchemaKey)>,
}

impl<'a> Printer<'a> {
    pub(super) fn new(formatter: &'a Formatter, logger: &'a str, on_error: Option<&'a str>) -> Printer<'a> {
        Printer {
            formatter,
            logger,
            on_error,
            count: 0,
            count_max: i64::MAX,
            text: Vec::new(),
            written_bytes: 0,
            polled: Vec::new(),
            unread: VecDeque::new(),
            is_pipe: pipe::is_pipe(),
            failure: None,
            postponed: None,
        }
    }

    pub(super) async fn run(
        mut self,
        mut records: impl Records,
        options: &Options,
        timeout: Option<Duration>,
        mut signals: Signals,
    ) -> Outcome {
        let mut outcome = self.print(&mut records, options, timeout.unwrap_or(Duration::MAX), &mut signals).await;
        // Closing commits offsets. Skip it after an interrupted write, when it is unknown what has been read.
        if self.text.is_empty() {
            outcome = outcome.and(signals.or(records.close()).await);
        }
        errln!("Processed a total of {} messages", self.count);
        if options.has("enable-systest-events") && self.text.is_empty() {
            outln!("shutdown_complete");
        }
        outcome
    }

    async fn print(
        &mut self,
        records: &mut impl Records,
        options: &Options,
        timeout: Duration,
        signals: &mut Signals,
    ) -> Outcome {
        self.count_max = options.number::<i32>("max-messages")?.filter(|max| *max != -1).map_or(i64::MAX, i64::from);
        // Watch for the reader's exit. On a small topic no later write would fail, so `… | head` would hang.
        let mut reader_has_gone = std::pin::pin!(pipe::reader_has_gone());
        while self.count < self.count_max {
            let visit = &mut |record: &ConsumerRecord<'_>| self.add(record);
            let polling = async {
                tokio::select! {
                    biased;
                    () = &mut reader_has_gone => None,
                    polled = time::timeout(timeout, records.poll(visit)) => Some(polled),
                }
            };
            let polled = signals.or(polling).await?;
            if let Some((line, _)) = &self.postponed {
                records.on_unread(line);
            }
            let is_written = self.write(records, signals).await?;
            let Some(polled) = polled.filter(|_| is_written) else {
                self.rewind_unread(records);
                errln!("Unable to write to standard out, closing consumer.");
                break;
            };
            self.failure.take().map_or(Ok(()), Err)?;
            if let Some((_, wanted)) = self.postponed.take() {
                signals.or(self.formatter.fetch(wanted)).await??;
            }
            let trace = match polled {
                Ok(Ok(())) => continue,
                Ok(Err(error)) => Exception::from(error).trace(),
                Err(time::Elapsed) => "org.apache.kafka.common.errors.TimeoutException\n".to_owned(),
            };
            // Kafka's tool exits with 0 here, and scripts that use `--timeout-ms` rely on that.
            log_error(self.logger, "Error processing message, terminating consumer process: ", &trace);
            break;
        }
        Ok(())
    }

    fn add(&mut self, record: &ConsumerRecord<'_>) -> ControlFlow<()> {
        if let Some(wanted) = self.formatter.missing_schema(record) {
            self.postponed = Some((self.line(record), wanted));
            return ControlFlow::Break(());
        }
        self.count += 1;
        self.failure = self.formatter.write(record, &mut self.text).err();
        self.polled.push(self.line(record));
        if let Some(doing) = self.on_error
            && let Some(failure) = self.failure.take()
        {
            log_error(self.logger, &format!("Error processing message, {doing} this message: "), &failure.trace());
        }
        let wants_more = self.failure.is_none() && self.count < self.count_max && self.text.len() < WRITE_BYTES;
        if wants_more { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    fn line(&self, record: &ConsumerRecord<'_>) -> Line {
        let partition = self.polled.last().map(|line| &line.partition).filter(|last| ***last == *record.partition);
        Line {
            partition: partition.map_or_else(|| Arc::new(record.partition.clone()), Arc::clone),
            offset: record.offset,
            end: self.written_bytes + self.text.len() as u64,
            has_failed: self.failure.is_some(),
        }
    }

    /// Writes the buffered output. Returns whether everything was written. The first signal lets the write finish, and
    /// a second one interrupts it.
    async fn write(&mut self, records: &mut impl Records, signals: &mut Signals) -> Outcome<bool> {
        let (start, mut signal, mut size) = (self.written_bytes, Ok(()), 0);
        if !self.text.is_empty() {
            let text = self.text.clone();
            let mut write = tokio::task::spawn_blocking(move || pipe::write(&text));
            let mut written = signals.or(&mut write).await;
            if let Err(first) = written {
                (signal, written) = (Err(first), signals.or(write).await);
            }
            size = written?.unwrap_or(0);
        }
        let is_complete = size == std::mem::take(&mut self.text).len();
        self.written_bytes += size as u64;
        self.polled.iter().take_while(|line| line.end <= self.written_bytes).for_each(|line| records.on_written(line));
        // Do not track records with empty output: they would accumulate without limit after an unread record.
        let mut end = start;
        self.unread.extend(self.polled.drain(..).filter(|line| std::mem::replace(&mut end, line.end) < line.end));
        self.forget_what_is_read();
        // Ctrl-C also terminates the pipe's reader, so rewind to the first record that it has not read.
        if signal.is_err() && !is_complete {
            self.rewind_unread(records);
        }
        signal.map(|()| is_complete)
    }

    fn forget_what_is_read(&mut self) {
        let read_bytes = self.written_bytes.saturating_sub(if self.is_pipe { pipe::unread_bytes() } else { 0 });
        self.unread.drain(..self.unread.partition_point(|line| line.end <= read_bytes));
    }

    fn rewind_unread(&mut self, records: &mut impl Records) {
        self.unread.drain(..).for_each(|line| records.on_unread(&line));
    }
}
