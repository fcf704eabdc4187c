//! Answers statements about PostgreSQL's catalog.
