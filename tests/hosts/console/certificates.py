"""A certificate authority of the test's own, with certificates for the servers and for the browser."""
import os
import subprocess

SUBJECT = "CN=carol,O=Night Shift"


def run(home, *command):
    done = subprocess.run(command, cwd=home, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, f"{' '.join(command)}: {done.stderr}"


def issue(home, name, subject, *extensions):
    """Writes NAME.crt, NAME.key, and both together as NAME.pem."""
    signer = [] if name == "ca" else ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    run(
        home, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc",
        "-days", "365", "-subj", subject, "-keyout", f"{name}.key", "-out", f"{name}.crt", *signer,
        *(word for extension in extensions for word in ("-addext", extension)),
    )
    with open(f"{home}/{name}.pem", "w") as both, open(f"{home}/{name}.crt") as crt, open(f"{home}/{name}.key") as key:
        both.write(crt.read() + key.read())


def make(home):
    """Returns the lines of zoo.cfg for the servers. A Chromium whose HOME is `home` trusts them, and has SUBJECT."""
    issue(home, "ca", "/CN=console test")
    issue(home, "server", "/CN=server", "subjectAltName=IP:127.0.0.1", "extendedKeyUsage=serverAuth,clientAuth")
    issue(home, "carol", "/" + "/".join(reversed(SUBJECT.split(","))), "extendedKeyUsage=clientAuth")
    run(home, "openssl", "pkcs12", "-export", "-in", "carol.pem", "-out", "carol.p12", "-passout", "pass:")
    os.makedirs(f"{home}/.pki/nssdb")
    store = ["-d", f"sql:{home}/.pki/nssdb"]
    run(home, "certutil", *store, "-N", "--empty-password")
    run(home, "certutil", *store, "-A", "-n", "ca", "-t", "C,,", "-i", "ca.crt")
    run(home, "pk12util", *store, "-i", "carol.p12", "-W", "")
    return [f"ssl.keyStore.location={home}/server.pem", f"ssl.trustStore.location={home}/ca.crt"]
