//! Starts the server.
//!
//! The steps are ordered so that each failure produces a clear error: read the settings, start
//! logging, raise the limits, bind the ports, recover the data, and run the event loop.

mod data;
mod directories;
mod ports;

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use log::LevelFilter;
use mio::{Poll, Waker};

use crate::admin::backup_time::BackupTimeFile;
use crate::admin::{self, ServerInfo};
use crate::disk::directory::paths::DataPaths;
use crate::dynamic_config::DynamicConfigWriter;
use crate::handover::InheritedConnections;
use crate::log_events::{SERVING, STOPPED};
use crate::metrics::meters::LoopMeters;
use crate::net::clients::NetworkThreads;
use crate::net::resolver::NameResolver;
use crate::net::{ClientTable, PassedSockets};
use crate::server::{
    AdminFrontend, ClientFrontend, CoreDriver, LoopExit, MembershipUpdater, PeerFrontend,
    RunningServer, ServiceLifecycle, SettingsReloader, WAKER_TOKEN, store_listeners,
};
use crate::service::audit::AuditLog;
use crate::service::systemd::{self, SystemdNotifier};
use crate::service::{journal, logging, memory};
use crate::settings::admission::AdmissionFingerprint;
use crate::settings::{self, ServerSettings, SettingError, SettingsSource};
use crate::sys::signal::{SignalReceiver, SignalRequest};
use crate::sys::{clock, limits};
use crate::worker::{WakeFn, wake_fn};
use ports::{enable_tls, listen_to_peers, open_admin, open_ports, release_unused_sockets};

/// The number of file descriptors reserved for data files, signals and polling.
const DESCRIPTORS_RESERVED: u64 = 64;

/// An error that prevents the server from starting or forces it to exit.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The settings are invalid.
    #[error(transparent)]
    Settings(SettingError),
    /// The data directory is unusable. Contains the exit code and the message.
    #[error("{1}")]
    Data(i32, String),
    /// The disk failed while the server was running.
    #[error("the disk failed: {0}")]
    Disk(String),
    /// The service manager passed sockets that this server cannot use.
    #[error("{0}")]
    Sockets(String),
    /// A quorum or election port cannot be bound.
    #[error("{0}")]
    Peers(String),
    /// An HTTP port cannot be bound.
    #[error("{0}")]
    Admin(String),
    /// A client port cannot be bound. Contains the name of its setting, the address and the error.
    #[error("cannot listen on {1}: {reason}", reason = ports::explain_bind_error(.0, *.1, .2))]
    Port(&'static str, SocketAddr, io::Error),
    /// A system call failed. Contains the attempted action and the error.
    #[error("cannot {0}: {1}")]
    System(String, io::Error),
}

impl ServerError {
    /// Returns the process exit code. The codes for peer and admin ports match ZooKeeper's.
    pub fn exit_code(&self) -> i32 {
        match self {
            ServerError::Settings(_) | ServerError::Sockets(_) => 78,
            ServerError::Data(code, _) => *code,
            ServerError::Disk(_) => 74,
            ServerError::Peers(_) => 14,
            ServerError::Admin(_) => 4,
            ServerError::Port(..) | ServerError::System(..) => 1,
        }
    }
}

/// Runs a server until it is stopped. A failure is also reported to the service manager.
pub fn run(source: &SettingsSource) -> Result<(), ServerError> {
    let result = start_and_serve(source);
    if let Err(failure) = &result {
        let errno = match failure {
            ServerError::Port(.., error) | ServerError::System(_, error) => error.raw_os_error(),
            _ => None,
        };
        SystemdNotifier::from_environment().failed(&failure.to_string(), errno);
    }
    result
}

fn start_and_serve(source: &SettingsSource) -> Result<(), ServerError> {
    // Block the signals before spawning any threads, so that all threads inherit the mask.
    let mut signals = SignalReceiver::open().map_err(system_error("receive signals"))?;
    let Some(settings) = load_settings_with_retry(source, &mut signals)? else { return Ok(()) };

    logging::start(settings.log_level);
    // Logging may have started earlier, with another level.
    logging::set_level(settings.log_level);
    if let Some(ensemble) = &settings.core.ensemble {
        journal::set_server_id(ensemble.me);
    }
    logging::abort_on_panic(systemd::trigger_watchdog);
    for warning in &settings.warnings {
        log::warn!("settings: {warning}");
    }

    let audit = AuditLog::new(settings.core.audit);
    logging::set_audit_overflow_directory(DataPaths::new(&settings.data_dir, None).data);
    let assembled = assemble(source, settings, signals).inspect_err(|_| audit.start_failed());
    let result = assembled.and_then(serve);
    audit.finish();
    if result.is_ok() {
        log::info!("{STOPPED}");
    }
    result
}

fn serve(mut server: RunningServer) -> Result<(), ServerError> {
    let end = server.run().map_err(system_error("poll"))?;
    if end == LoopExit::StoppedImmediately {
        // All acknowledged transactions are on disk, so the log does not need to be closed.
        log::warn!("start: stopped_at_once");
        std::process::exit(1);
    }
    server.close();
    match end {
        LoopExit::Stopped | LoopExit::StoppedImmediately => Ok(()),
        LoopExit::DiskFailed(message) => Err(ServerError::Disk(message)),
    }
}

/// The interval between attempts to load the settings while a host name does not resolve.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between checks for a stop signal while waiting to retry.
const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The maximum interval between warnings while waiting. The interval doubles after each warning.
const LOG_INTERVAL_MAX: Duration = Duration::from_secs(300);

/// Loads the settings, retrying while a host name does not resolve. After a reboot, DNS often
/// becomes available later than this server. Returns `None` if a stop signal arrives first.
fn load_settings_with_retry(
    source: &SettingsSource,
    signals: &mut SignalReceiver,
) -> Result<Option<ServerSettings>, ServerError> {
    let mut next_log_at = Instant::now();
    let mut log_interval = RETRY_INTERVAL;
    loop {
        let refusal = match settings::load(source) {
            Err(refusal) if refusal.is_transient => refusal,
            result => return result.map(Some).map_err(ServerError::Settings),
        };

        logging::start(LevelFilter::Info);
        if Instant::now() >= next_log_at {
            log::warn!("settings: waiting reason=\"{refusal}\"");
            next_log_at = Instant::now() + log_interval;
            log_interval = (log_interval * 2).min(LOG_INTERVAL_MAX);
        }
        SystemdNotifier::from_environment().extend_timeout(&format!("Waiting: {refusal}"));

        let retry_at = Instant::now() + RETRY_INTERVAL;
        while Instant::now() < retry_at {
            if signals.next_request() == Some(SignalRequest::Stop) {
                log::info!("{STOPPED}");
                return Ok(None);
            }
            std::thread::sleep(SIGNAL_CHECK_INTERVAL);
        }
    }
}

/// Opens the ports, recovers the data, and returns a server that is ready to run.
///
/// # Errors
/// Returns the error of the first step that fails.
pub fn assemble(
    source: &SettingsSource,
    mut settings: ServerSettings,
    signals: SignalReceiver,
) -> Result<RunningServer, ServerError> {
    let started = clock::now();
    let systemd = SystemdNotifier::from_environment();
    let descriptors = descriptors_for_clients(&settings);
    limits::grow_descriptor_table(std::io::stderr());
    let poll = Poll::new().map_err(system_error("poll"))?;
    let wake =
        &wake_fn(Waker::new(poll.registry(), WAKER_TOKEN).map_err(system_error("create a waker"))?);

    let mut passed = PassedSockets::take().map_err(ServerError::Sockets)?;
    let handed_over = std::mem::take(&mut passed.handed_over);
    let mut inherited =
        InheritedConnections::take(handed_over, &AdmissionFingerprint::of(&settings), descriptors);
    ports::apply_restrictions(&mut passed, &mut inherited);

    // A replaced server must not take the ports of the current one, or report only that it cannot.
    DataPaths::new(&settings.data_dir, Some(&settings.log_dir)).check_not_replaced()?;
    // Bind the ports before the potentially slow recovery, so that conflicts are reported early.
    let ports = open_ports(&settings, &mut passed)?;
    let address = ports.main.address();
    let secure_address = ports.secure_address();
    let peers = match &settings.peers {
        Some(peers) => Some(listen_to_peers(peers, &mut passed, &poll, wake)?),
        None => None,
    };
    release_unused_sockets(&passed, &systemd);
    drop(passed);
    store_listeners(&systemd, &ports, peers.as_deref());
    let admin = open_admin(&settings, wake)?;

    let memory = memory::MemoryMonitor::new(settings.tree_memory_percent, &mut settings.core);
    directories::check(&settings)?;
    directories::check_no_data_left_behind(&settings)?;
    let members = membership(&settings, wake)?;
    let (core, disk, loaded, epoch) = data::recover(&settings, wake)?;
    directories::warn_of_unguarded_switch(disk.dir().paths(), source.file.as_deref());
    let adopted =
        inherited.and_then(|inherited| inherited.on_loaded(disk.dir().identity().directory_id));
    warn_of_ttls(&core);

    let mut clients = ClientTable::new(settings.limits.clone(), descriptors as usize);
    clients
        .start_threads(poll.registry(), wake)
        .map_err(system_error("start the network threads"))?;
    let certificates = enable_tls(&settings, &mut clients, wake);
    let clients = ClientFrontend::new(&settings, ports, clients, certificates, wake);
    let peers = peers.map(|links| {
        PeerFrontend::new(links, members.expect("a server with peers has a membership"))
    });
    let core = CoreDriver::new(core, loaded.wants_snapshot);
    let lifecycle = ServiceLifecycle::new(systemd, AuditLog::new(settings.core.audit), signals);
    let reloader = SettingsReloader::new(source.clone(), &settings, wake);
    let info = ServerInfo { secure_address, ..ServerInfo::new(&settings, address, epoch, started) };
    let id = info.ensemble.as_ref().map_or(0, |ensemble| ensemble.my_id);
    let backup_time = BackupTimeFile::load(&settings.data_dir, wake);
    let admin_frontend =
        AdminFrontend::new(info, LoopMeters::new(loaded), settings.whitelist, admin, backup_time);
    let mut server = RunningServer::new(
        poll,
        (core, disk, memory),
        (clients, peers),
        (lifecycle, reloader, admin_frontend),
    )
    .map_err(system_error("register with the poll"))?;

    log::info!(
        "{SERVING} address={address} data={} log={} took_ms={} version={} id={id}",
        settings.data_dir.display(),
        settings.log_dir.display(),
        clock::now().mono_ms - started.mono_ms,
        env!("CARGO_PKG_VERSION")
    );
    if let Some(adopted) = adopted {
        server.adopt(adopted);
    }
    server.announce_ready();
    Ok(server)
}

fn warn_of_ttls(core: &zk_core::Replica) {
    if core.config().ttl_if_present && core.tree().has_had_ttl() {
        log::warn!(
            "start: the data has znodes with a TTL, so TTL support is enabled until the server \
             starts without any; set extendedTypesEnabled=true to enable it permanently"
        );
    }
}

/// Raises the open file limit, and returns the number of descriptors available for clients.
fn descriptors_for_clients(settings: &ServerSettings) -> u64 {
    let has_http = settings.admin.port.is_some() || settings.admin.metrics_port.is_some();
    let reserved = DESCRIPTORS_RESERVED + if has_http { admin::port::DESCRIPTORS_MAX } else { 0 };
    let threads = NetworkThreads::descriptors(settings.limits.io_threads);
    limits::raise_open_files().saturating_sub(reserved + threads).max(1)
}

/// Creates the membership updater for an ensemble member. With `reconfigEnabled`, it saves each
/// membership next to the configuration file.
fn membership(
    settings: &ServerSettings,
    wake: &WakeFn,
) -> Result<Option<MembershipUpdater>, ServerError> {
    let Some(ensemble) = &settings.core.ensemble else { return Ok(None) };
    let mut files = None;
    if settings.core.reconfig_enabled
        && let Some(file) = &settings.file
    {
        let action = format!(
            "write dynamic configuration files next to {}, as reconfigEnabled=true requires; make \
             the directory writable, or remove that setting",
            file.display()
        );
        let proposed = ensemble.proposed.as_ref();
        let mut dynamic_files =
            DynamicConfigWriter::new(file, ensemble.me, proposed).map_err(system_error(&action))?;
        if settings.lists_servers {
            dynamic_files
                .back_up()
                .map_err(|error| ServerError::System(action, io::Error::other(error)))?;
        }
        files = Some(dynamic_files);
    }
    let mut members =
        MembershipUpdater::new(ensemble.me, files, settings.backlog, NameResolver::new(wake));
    members.moves_ports = settings.core.reconfig_enabled;
    Ok(Some(members))
}

fn system_error(action: &str) -> impl FnOnce(io::Error) -> ServerError + use<> {
    let action = action.to_owned();
    move |error| ServerError::System(action, error)
}
