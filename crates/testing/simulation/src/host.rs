//! A host with one process, which has a runtime of its own.

use crate::network::{HostId, set_current};
use crate::system;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::task::LocalSet;

/// How often all tasks must wait before a turn ends. After the first time the runtime fires its timers.
const WAITS: u32 = 2;

thread_local! {
    /// How often all tasks waited in this turn.
    static WAITED: Cell<u32> = const { Cell::new(0) };
    /// Wakes the future that ends the turn.
    static TURN: RefCell<Option<Waker>> = const { RefCell::new(None) };
}

/// Is called when all tasks of a runtime wait. Without a task to wake, the thread would sleep.
fn on_park() {
    WAITED.set(WAITED.get() + 1);
    if let Some(turn) = TURN.take() {
        turn.wake();
    }
}

/// A process. The fields are dropped in this order.
struct Process {
    main: LocalSet,
    runtime: Runtime,
}

/// A host. Its process can be killed and started again.
pub struct Host {
    id: HostId,
    process: Option<Process>,
    /// Simulated time after which its process gets a turn for its timers, if no message has woken a task.
    /// Most other turns would find nothing to do, and take a third of the real time of a simulation.
    pub timers_every: Duration,
    /// Longest duration of work that may wait for its disk.
    pub work_max: Duration,
    /// What each sync of its log takes in addition.
    pub sync_delay: Duration,
    /// Time of the next turn at the latest.
    next_run: Duration,
    /// Difference of its wall clock from that of the other hosts, in nanoseconds.
    pub wall_offset_ns: i64,
    /// The process is stopped, as by SIGSTOP.
    pub is_paused: bool,
    /// Since when its clocks stand still.
    clocks_stopped_at: Option<Duration>,
    /// How long they have stood still since the start of the process.
    clock_lag: Duration,
}

impl Host {
    /// A host without a process, whose timers fire up to `timers_every` late, as on a busy machine, and where work
    /// that may wait for the disk takes up to twice `work_max`.
    pub fn new(id: HostId, timers_every: Duration, work_max: Duration) -> Self {
        Self {
            id,
            process: None,
            timers_every,
            work_max,
            sync_delay: Duration::ZERO,
            next_run: Duration::ZERO,
            wall_offset_ns: 0,
            is_paused: false,
            clocks_stopped_at: None,
            clock_lag: Duration::ZERO,
        }
    }

    /// Starts a process that runs `main`.
    pub fn start(&mut self, main: impl Future<Output = ()> + 'static) -> anyhow::Result<()> {
        let runtime =
            Builder::new_current_thread().enable_time().on_thread_park(on_park).build()?;
        let local = LocalSet::new();
        local.spawn_local(main);
        self.process = Some(Process { main: local, runtime });
        (self.is_paused, self.clocks_stopped_at, self.clock_lag) = (false, None, Duration::ZERO);
        Ok(())
    }

    /// Stops the process and all of its clocks, so that it cannot notice the pause.
    pub fn pause_with_clocks(&mut self) {
        self.is_paused = true;
        self.clocks_stopped_at.get_or_insert_with(system::now);
    }

    /// Ends a pause.
    pub fn resume(&mut self) {
        self.is_paused = false;
        if let Some(stopped_at) = self.clocks_stopped_at.take() {
            self.clock_lag += system::now() - stopped_at;
        }
    }

    /// Whether a process runs.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Runs the process at the current simulated time until all of its tasks wait, if messages of other hosts
    /// have woken some of them, or its timers are due.
    pub fn run_if_due(&mut self) {
        let Some(process) = self.process.as_ref().filter(|_| !self.is_paused) else { return };
        let has_work = process.runtime.metrics().global_queue_depth() > 0;
        if !has_work && system::now() < self.next_run {
            return;
        }
        self.next_run = system::now() + self.timers_every;
        set_current(self.id);
        isotherm_task::simulate(self.work_max);
        isotherm_task::simulate_sync_delay(self.sync_delay);
        WAITED.set(0);
        let turn = poll_fn(|cx| {
            if WAITED.get() >= WAITS {
                return Poll::Ready(());
            }
            TURN.set(Some(cx.waker().clone()));
            Poll::Pending
        });
        system::with_clocks(self.clock_lag, self.wall_offset_ns, || {
            process.main.block_on(&process.runtime, turn);
        });
        set_current(0);
    }

    /// Kills the process: all of its tasks end where they are.
    pub fn kill(&mut self) {
        set_current(self.id);
        drop(self.process.take());
        set_current(0);
    }
}
