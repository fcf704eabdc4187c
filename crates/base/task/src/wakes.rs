//! Lets a thread outside of the runtime wake many tasks at once.
//!
//! If it woke them one by one, a worker would run the first, send its message and fall asleep before the second is woken.

use std::cell::RefCell;
use tokio::runtime::Handle;

type Wake = Box<dyn FnOnce() + Send>;

thread_local! {
    /// `None` outside of [`wake_together`].
    static COLLECTED: RefCell<Option<Vec<(Handle, Wake)>>> = const { RefCell::new(None) };
}

/// Runs `body`, and passes what it gives to [`wake_on`] to one task.
pub fn wake_together(body: impl FnOnce()) {
    COLLECTED.set(Some(Vec::new()));
    body();
    let wakes = COLLECTED.take().unwrap_or_default();
    let runtime = wakes.get(1).map(|(runtime, _)| runtime.clone());
    let wake_all = || wakes.into_iter().for_each(|(_, wake)| wake());
    match runtime {
        Some(runtime) => {
            let _entered = runtime.enter();
            crate::spawn(async { wake_all() });
        }
        None => wake_all(),
    }
}

/// Calls `wake`, which wakes a task of `runtime`. Within [`wake_together`] that happens later, so other calls can overtake it.
pub fn wake_on(runtime: Handle, wake: Wake) {
    match COLLECTED.take() {
        Some(mut wakes) => {
            wakes.push((runtime, wake));
            COLLECTED.set(Some(wakes));
        }
        None => wake(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wakes_of_a_thread_share_one_task() {
        let (sender, mut woken) = tokio::sync::mpsc::channel(2);
        wake_together(|| {
            for sender in [sender.clone(), sender] {
                let wake =
                    move || sender.try_send(tokio::task::try_id()).expect("the test receives");
                wake_on(Handle::current(), Box::new(wake));
            }
        });
        let first = woken.recv().await.flatten();
        assert!(first.is_some() && first == woken.recv().await.flatten());
    }
}
