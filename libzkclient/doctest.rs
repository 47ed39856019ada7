// The setting of a doc test, as an expression for `include!`: a server of its own and a client.
//
// The server is `$ZK_AGENT_BIN`, or the debug build, which `cargo test` makes. It listens on a free
// port of the loopback interface, and ends with the test.
{
    use std::io::{BufRead, BufReader};
    use std::process::{Child, Command, Stdio};
    use std::task::{Context, Poll, Wake, Waker};

    struct Doc {
        servers: String,
        server: Child,
        _data: tempfile::TempDir,
    }

    impl Drop for Doc {
        fn drop(&mut self) {
            let _ = self.server.kill();
            let _ = self.server.wait();
        }
    }

    struct Unpark(std::thread::Thread);

    impl Wake for Unpark {
        fn wake(self: std::sync::Arc<Self>) {
            self.0.unpark();
        }
    }

    impl Doc {
        #[allow(dead_code)]
        fn block_on(&self, future: impl Future<Output = zkclient::Result<()>>) {
            let waker = Waker::from(std::sync::Arc::new(Unpark(std::thread::current())));
            let mut future = std::pin::pin!(future);
            loop {
                match future.as_mut().poll(&mut Context::from_waker(&waker)) {
                    Poll::Ready(result) => return result.expect("the example succeeds"),
                    Poll::Pending => std::thread::park(),
                }
            }
        }
    }

    let binary = std::env::var("ZK_AGENT_BIN").unwrap_or_else(|_| {
        let usual = concat!(env!("CARGO_MANIFEST_DIR"), "/../target");
        let target = std::env::var("CARGO_TARGET_DIR").unwrap_or_else(|_| usual.to_owned());
        format!("{target}/debug/zk-agent")
    });
    let data = tempfile::tempdir().expect("a temporary directory");
    let mut command = Command::new(binary);
    command.arg(format!("-DdataDir={}", data.path().display()));
    command.env_clear().stderr(Stdio::piped());
    command.args(["-DclientPort=0", "-DclientPortAddress=127.0.0.1", "-Dadmin.enableServer=false"]);
    let server = command.spawn().expect("the server is built; run cargo build");
    let mut doc = Doc { servers: String::new(), server, _data: data };
    let log = BufReader::new(doc.server.stderr.as_mut().expect("it is piped"));
    let address = log.lines().map_while(Result::ok).find_map(|line| {
        eprintln!("{line}");
        Some(line.split_once(" serving address=")?.1.split(' ').next()?.to_owned())
    });
    doc.servers = address.expect("the server logs its address");
    let client = zkclient::Client::connect_to(&doc.servers).expect("a session");
    (doc, client)
}
