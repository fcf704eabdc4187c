//! The timestamp oracle.
//!
//! ```text
//!  request ─┐
//!  request ─┼→ queue ─→ collector ─→ one quorum round ─→ timestamps for exactly these requests
//!  request ─┘             (rounds overlap on a slow link)
//!
//!  windows:  … | lead 3: low ... high | lead 4: low .. next ... target ...... high |
//!                                                    issued ↑          ↑ clock   ↑ 3 s ahead
//! ```
//!
//! Why timestamps are strictly increasing, across leaders too:
//! * A leader issues only from windows that entries of its own leadership allocated ([`Window`]), and
//!   each window lies above all earlier ones. So no timestamp is issued twice. A leadership is a term
//!   *and* a member: one term may have several leaders, one after the other.
//! * Every response is covered by a quorum round that began after its request had arrived, and that
//!   confirmed the leadership to which the window belongs. So no later leader had committed anything when
//!   the request arrived, and all timestamps returned before that are from this window, below `next`, or
//!   from an earlier one. However long the leader pauses after the round, the response is above all
//!   timestamps returned before the request. No more than that is guaranteed.
//! * If a request accepts that, the lease of the leader replaces the round. Its sender then has to guard against clocks that
//!   have stood still (ADR 0001).
//! * A request can also get its timestamps by the lease, and their confirmation afterwards. The round then has to confirm
//!   the term in which they were issued.
//!
//! The physical part of timestamps is for operators, the retention and deadlines: see [`PhysicalClock`].
//!
//! | task | what it does | ends |
//! |---|---|---|
//! | collector | collects requests, starts rounds | at shutdown |
//! | round | ensures leadership, issues timestamps, responds | after its requests |
//! | extender | keeps the window 3 s ahead; follows the windows of other leaders | at shutdown |
//!
//! [`Window`]: crate::state::Window
//! [`PhysicalClock`]: physical_clock::PhysicalClock

mod clock_guard;
mod extender;
mod handle;
mod issuer;
mod physical_clock;
mod refusal;
mod rounds;
mod shared;

pub use clock_guard::{ClockGuard, WAITS_FOR_CLOCK, check_confirmation};
pub use handle::{COUNT_MAX, Oracle};
pub use physical_clock::wall_us;
pub use refusal::OracleRefusal;
