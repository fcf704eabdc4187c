//! Deeply nested inputs, and the stack that they must not overflow.

/// The default of Rust and Tokio, which all threads of a node have that work on requests.
const NODE_STACK_BYTES: usize = 2 << 20;

/// `inner` within `depth` pairs of `open` and `close`.
pub fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    [&open.repeat(depth), inner, &close.repeat(depth)].concat()
}

/// Runs `work` on a thread like those of a node, whatever stack the test has. An overflow aborts the test program.
pub fn on_node_stack(work: impl FnOnce() + Send + 'static) {
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    let thread = std::thread::Builder::new().name(name).stack_size(NODE_STACK_BYTES);
    if let Err(panic) = thread.spawn(work).expect("start a thread").join() {
        std::panic::resume_unwind(panic);
    }
}
