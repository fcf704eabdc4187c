//! Statements and their plans.
