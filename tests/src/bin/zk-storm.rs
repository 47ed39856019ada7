//! zk-storm [CLIENTS]: measures what 10,000 clients with certificates cost the server of `$ZK_AGENT_BIN`, while they are
//! idle and when all come back at once. Ends with 1 when a session has expired.

use std::process::ExitCode;

/// The session timeout of Apache's shell.
const TIMEOUT_MS: i32 = 30_000;

fn main() -> ExitCode {
    let clients = std::env::args().nth(1).map_or(Ok(10_000), |text| text.parse());
    let clients = clients.map_err(|_| "usage: zk-storm [CLIENTS]".to_owned());
    let report = match clients.and_then(|clients| zk_tests::storm::run(clients, TIMEOUT_MS)) {
        Ok(report) => report,
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::FAILURE;
        }
    };
    let sizes = [report.empty_bytes, report.idle_bytes, report.after_bytes];
    let [empty, idle, after] = sizes.map(|bytes| bytes as f64 / 1e6);
    println!(
        "resident: {empty:.1} MB empty, {idle:.1} MB with idle clients, {after:.1} MB after the storm"
    );
    println!(
        "back in {:.1?}: {} sessions expired, {} retries",
        report.took, report.expired, report.retries
    );
    let [median, most, worst] =
        [50, 99, 100].map(|percent| report.reads[(report.reads.len() - 1) * percent / 100]);
    println!("reads of another client: median {median:.2?}, 99 % {most:.2?}, worst {worst:.2?}");
    ExitCode::from(u8::from(report.expired > 0))
}
