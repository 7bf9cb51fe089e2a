//! Multipart uploads, and what all uploads of a broker share: the rate limit and the shutdown signal.
//!
//! Invariant: a multipart upload is completed or aborted, unless the process dies or the store rejects the abort.

use crate::timeouts::{CallKind, Timeouts};
use crate::{Error, Result};
use bytes::Bytes;
use object_store::{MultipartUpload, PutPayloadMut};
use ottla_net::time::{self, Instant};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::{RwLock, RwLockReadGuard, watch};
use tokio::task::JoinSet;

/// A larger object is uploaded in parts of this size.
pub(crate) const PART_BYTES: u64 = 8 << 20;
const PARTS_AT_ONCE: usize = 2;

#[derive(Debug)]
pub(crate) struct Uploads {
    timeouts: Timeouts,
    bytes_per_second: Option<u64>,
    /// The time at which the rate limit will have admitted all bytes requested so far.
    busy_until: Mutex<Option<Instant>>,
    is_stopping: watch::Sender<bool>,
    /// Each multipart upload holds a read lock, so the write lock is free once none is open.
    open: RwLock<()>,
}

/// An open multipart upload. It must be ended by [`Parts::finish`].
pub(crate) struct Parts<'a> {
    uploads: &'a Uploads,
    upload: Box<dyn MultipartUpload>,
    buffer: PutPayloadMut,
    sending: JoinSet<Result<()>>,
    _open: RwLockReadGuard<'a, ()>,
}

impl Uploads {
    pub(crate) fn new(timeouts: Timeouts, bytes_per_second: Option<u64>) -> Uploads {
        let is_stopping = watch::Sender::new(false);
        Uploads { timeouts, bytes_per_second, busy_until: Mutex::default(), is_stopping, open: RwLock::default() }
    }

    /// Waits until the rate limit admits `bytes`.
    pub(crate) async fn pace(&self, bytes: u64) {
        let Some(rate) = self.bytes_per_second else { return };
        let turn = {
            let mut busy_until = self.busy_until.lock();
            let start = busy_until.unwrap_or_else(Instant::now).max(Instant::now());
            *busy_until.insert(start + Duration::from_micros(bytes * 1_000_000 / rate))
        };
        time::sleep_until(turn).await;
    }

    /// Begins a multipart upload. `create` is the call that opens it in the store.
    pub(crate) async fn begin(
        &self,
        create: impl Future<Output = object_store::Result<Box<dyn MultipartUpload>>>,
    ) -> Result<Parts<'_>> {
        let open = self.open.read().await;
        if *self.is_stopping.borrow() {
            return Err(stopping());
        }
        let upload = self.timeouts.watch(CallKind::FirstWrite, create).await?;
        Ok(Parts { uploads: self, upload, buffer: PutPayloadMut::new(), sending: JoinSet::new(), _open: open })
    }

    /// Runs `work`, unless [`Uploads::stop`] is called first.
    pub(crate) async fn unless_stopped(&self, work: impl Future<Output = Result<()>>) -> Result<()> {
        let mut is_stopping = self.is_stopping.subscribe();
        tokio::select! {
            done = work => done,
            _ = is_stopping.wait_for(|is_stopping| *is_stopping) => Err(stopping()),
        }
    }

    /// Waits until every multipart upload is aborted. No other begins afterwards.
    pub(crate) async fn stop(&self) {
        self.is_stopping.send_replace(true);
        drop(self.open.write().await);
    }
}

impl Parts<'_> {
    /// Adds bytes, and waits until another part may be sent. All parts but the last have the same size, as Cloudflare
    /// R2 requires.
    pub(crate) async fn write(&mut self, mut bytes: Bytes) -> Result<()> {
        while !bytes.is_empty() {
            let remaining = PART_BYTES as usize - self.buffer.content_length();
            self.buffer.push(bytes.split_to(remaining.min(bytes.len())));
            if self.buffer.content_length() == PART_BYTES as usize {
                self.send_buffer();
                self.wait_until_sending(PARTS_AT_ONCE - 1).await?;
            }
        }
        Ok(())
    }

    /// Completes the upload if all was `written`. Otherwise, or if that fails, aborts it.
    pub(crate) async fn finish(mut self, written: Result<()>) -> Result<()> {
        let uploads = self.uploads;
        let completed = match written {
            Ok(()) => uploads.unless_stopped(self.complete()).await,
            failed => failed,
        };
        if completed.is_err() {
            self.sending.shutdown().await;
            // Report the first failure, not that of the abort.
            let _ = uploads.timeouts.watch(CallKind::Read, self.upload.abort()).await;
        }
        completed
    }

    async fn complete(&mut self) -> Result<()> {
        if !self.buffer.is_empty() {
            self.send_buffer();
        }
        self.wait_until_sending(0).await?;
        self.uploads.timeouts.watch(CallKind::Upload, self.upload.complete()).await.map(drop)
    }

    fn send_buffer(&mut self) {
        let part = self.upload.put_part(std::mem::take(&mut self.buffer).freeze());
        self.sending.spawn(self.uploads.timeouts.watch(CallKind::Upload, part));
    }

    async fn wait_until_sending(&mut self, parts_max: usize) -> Result<()> {
        while self.sending.len() > parts_max
            && let Some(sent) = self.sending.join_next().await
        {
            sent??;
        }
        Ok(())
    }
}

fn stopping() -> Error {
    Error("the broker is stopping".to_owned())
}
