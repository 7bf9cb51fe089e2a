//! Keeps spawning cheap to compile.

use std::pin::Pin;

/// Erases the type of a future that is about to be spawned.
///
/// tokio compiles about 60 functions for each type of task. Boxed tasks with the same output share them, at the cost of one
/// more allocation, so leave it out where a task is spawned for each request or batch.
pub fn boxed<T>(future: impl Future<Output = T> + Send + 'static) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(future)
}
