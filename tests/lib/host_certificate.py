"""Creates certificates for tests on loopback."""

import subprocess
from pathlib import Path


def issue_certificates(folder: Path) -> None:
    """Makes a CA, and one certificate for all servers and clients."""
    request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    leaf = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 -CA ca.pem -CAkey ca.key"
    for options in "-subj /CN=ca -keyout ca.key -out ca.pem", f"-subj /CN=host -keyout host.pem -out host.pem {leaf}":
        subprocess.run(f"{request} {options}".split(), cwd=folder, capture_output=True, check=True)
