//! A service that registers itself, discovers its peers, and works while it is the leader. It
//! survives failed servers, session expiry and certificate renewal, and stops at SIGTERM.
//!
//! Pass the connection string and the files from `zkctl ensemble add-app`, and give each instance
//! its own name:
//!
//!     cargo run -- web1:80 zk1:2281,zk2:2281/orders /etc/zk-tls/ca.pem /etc/zk-tls/orders.pem

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use zkclient::multi::Write;
use zkclient::recipes::{
    Cache, CacheStatus, Contender, ContenderState, Grant, LockKind, Registration, RegistrationState,
};
use zkclient::{ANY_VERSION, Acl, AsyncClient, Settings, Tls, perms};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn open_client(servers: &str, ca: &str, certificate: &str) -> Result<AsyncClient> {
    let tls = Tls { certificate: Some(certificate.into()), ..Tls::new(ca) };
    let settings = Settings {
        tls: Some(tls),
        recreate: true,
        session_timeout_ms: 15_000,
        ..Settings::new(servers)
    };
    // Only the certificate's subject gets access to new znodes.
    let private = [Acl::new(perms::ALL, "auth", "")];
    Ok(settings.builder().default_acl(private).open()?.into())
}

/// The check makes the server reject the write if this instance no longer leads.
async fn write_as_leader(client: &AsyncClient, grant: &Grant, name: &str) -> bool {
    let writes = [grant.check(), Write::Set("/", Some(name.as_bytes()), ANY_VERSION)];
    let result = timeout(Duration::from_secs(2), client.commit(&writes)).await;
    match &result {
        Ok(Ok(_)) => println!("write: committed"),
        Ok(Err(error)) => println!("write: {error}"),
        Err(_) => println!("write: no reply"),
    }
    matches!(result, Ok(Ok(_)))
}

/// The task that does the leader's work.
struct Worker {
    must_stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Worker {
    fn start(client: AsyncClient, grant: Grant, name: String) -> Worker {
        let (must_stop, receiver) = watch::channel(false);
        let task = tokio::spawn(async move {
            let must_stop = || *receiver.borrow();
            println!("leading in term {}", grant.token());
            while !must_stop() && !write_as_leader(&client, &grant, &name).await {
                sleep(Duration::from_secs(1)).await;
            }
            // Replace the sleep with one job. A job must take less than a third of the session
            // timeout.
            while !must_stop() {
                sleep(Duration::from_secs(1)).await;
            }
            println!("not leading");
        });
        Worker { must_stop, task }
    }
}

/// Stops the work, and waits for it.
async fn stop(worker: Option<Worker>) -> Result<()> {
    if let Some(worker) = worker {
        worker.must_stop.send_replace(true);
        worker.task.await?;
    }
    Ok(())
}

/// Waits until the worker ends without being told to, and returns the reason.
async fn worker_failure(worker: &mut Option<Worker>) -> String {
    let Some(running) = worker.as_mut() else { return std::future::pending().await };
    let result = (&mut running.task).await;
    // A finished task must not be awaited again.
    *worker = None;
    match result {
        Ok(()) => "the worker ended unexpectedly".to_owned(),
        Err(error) => format!("the worker failed: {error}"),
    }
}

fn describe_peers(cache: &Cache) -> String {
    // Reading a cache that has not loaded yet would block the runtime's thread.
    if cache.is_current()
        && let Ok(peers) = cache.children("/peers")
    {
        let leader = cache.leader("/election");
        let name = leader.as_ref().map_or(&b"unknown"[..], |(name, _term)| name);
        return format!("leader: {}, peers: {}", String::from_utf8_lossy(name), peers.join(" "));
    }
    "leader and peers: unknown".to_owned()
}

/// Runs until a signal arrives or something fails. The caller must then stop the worker.
async fn serve(
    client: &AsyncClient,
    contender: &Contender,
    name: &str,
    worker: &mut Option<Worker>,
) -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let registration = Registration::open(client.client(), &format!("/peers/{name}"), b"")?;
    let peers_changed = Arc::new(Notify::new());
    let notify = peers_changed.clone();
    let cache = Cache::open(client.client(), "/", move |_| notify.notify_one(), |_| ())?;
    let mut leadership = contender.states();
    let mut registration_states = registration.states();
    let mut cache_states = cache.states();

    loop {
        tokio::select! {
            Some(state) = leadership.recv() => {
                stop(worker.take()).await?;
                if let Some(reason) = contender.reason() {
                    println!("election: {reason}");
                }
                match state {
                    ContenderState::Held(grant) => {
                        *worker = Some(Worker::start(client.clone(), grant, name.to_owned()));
                    }
                    ContenderState::Lost(_) => contender.rejoin()?,
                    _ => {}
                }
            }
            reason = worker_failure(worker) => return Err(reason.into()),
            Some(state) = registration_states.recv() => {
                if let RegistrationState::Failed(error) = state {
                    return Err(registration.reason().unwrap_or(error.to_string()).into());
                }
            }
            Some(status) = cache_states.recv() => {
                if let CacheStatus::Failed(error) = status {
                    return Err(cache.reason().unwrap_or(error.to_string()).into());
                }
            }
            () = peers_changed.notified() => println!("{}", describe_peers(&cache)),
            _ = terminate.recv() => return Ok(()),
            _ = interrupt.recv() => return Ok(()),
        }
    }
}

async fn run() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, servers, ca, certificate] = arguments.as_slice() else {
        return Err("expected NAME SERVERS CA CERTIFICATE".into());
    };
    let client = open_client(servers, ca, certificate)?;
    let contender =
        Contender::open(client.client(), "/election", LockKind::Exclusive, name.as_bytes())?;

    let mut worker = None;
    let served = serve(&client, &contender, name, &mut worker).await;
    // Another instance may take over only after the work has stopped.
    let stopped = stop(worker).await;
    client.close().await?;
    served.and(stopped)
}

#[tokio::main]
async fn main() -> ExitCode {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("info"));
    match run().await {
        Ok(()) => {
            println!("done");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("service: {error}");
            ExitCode::FAILURE
        }
    }
}
