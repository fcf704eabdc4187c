//! Logs, metrics, health and build information of every Isotherm process.

mod allocator;
mod audit_log;
mod build_info;
mod control_groups;
mod cpu;
mod cpu_pools;
mod http;
mod http_access;
mod incoming;
mod logs;
mod memory;
mod metrics;
mod process;
#[cfg(test)]
mod reference_tests;
mod service_manager;
mod throttling;

pub use allocator::fit_allocator_to;
pub use audit_log::write_audit_log;
pub use build_info::{BuildInfo, build_info};
pub use cpu::{CpuMeter, cpu_capacity};
pub use cpu_pools::PoolMeter;
pub use http::{Health, serve_http};
pub use logs::{LogFormat, init_logs, log_filter};
pub use memory::available_memory;
pub use metrics::MetricsHandle;
pub use process::{FileLimit, raise_file_limit, resident_bytes};
pub use service_manager::notify_service_manager;
pub use throttling::ThrottlingMeter;
