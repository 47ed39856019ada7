//! Tests that need other software: ZooKeeper's server and C client, Kerberos, valgrind, btrfs.

mod beside;
mod capi;
mod chains;
mod client_cpp;
mod client_sasl;
mod curves;
mod differential;
mod disk_full;
mod dropin;
mod foreign_tls;
mod gssapi;
mod jaas;
mod kerberos;
mod key_stores;
mod mixed;
mod mixed_workload;
mod our_releases;
mod races;
mod releases;
mod rules;
mod secrets;
mod tls_handover;
