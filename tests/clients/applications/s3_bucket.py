"""A read-only S3 bucket on loopback. Each of its files contains one number."""

import contextlib
import http.server
import threading
from collections.abc import Iterator

import zk

FILES = {f"{number:02}.csv": f"{number}\n" for number in range(20)}
ENTRIES = "".join(
    f"<Contents><Key>{name}</Key><Size>{len(data)}</Size><ETag>tag</ETag></Contents>" for name, data in FILES.items()
)
LISTING = f"<ListBucketResult><IsTruncated>false</IsTruncated>{ENTRIES}</ListBucketResult>"


class BucketHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = FILES.get(self.path.rpartition("/")[2], LISTING)
        self.send_response_only(http.HTTPStatus.OK)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", "tag")
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body.encode())

    do_HEAD = do_GET


class BucketServer(http.server.ThreadingHTTPServer):
    request_queue_size = 100


@contextlib.contextmanager
def serve() -> Iterator[str]:
    """Yields the bucket's URL."""
    [port] = zk.free_ports(1)
    with BucketServer(("127.0.0.1", port), BucketHandler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{port}/bucket"
        finally:
            server.shutdown()
