# shellcheck shell=bash disable=SC2154
# A web server and an image registry on loopback, which stop when the script ends. Source ../packages/checks.sh first.
PATH=$ZKPEER/helm3/env/bin:$PATH
need docker-registry skopeo helm curl openssl
export no_proxy=127.0.0.1${no_proxy:+,$no_proxy} HELM_CACHE_HOME=$work/helm
export NO_PROXY=$no_proxy

start_web_server() { # start_web_server PORT DIRECTORY
    setpriv --pdeathsig KILL python3 -m http.server --bind 127.0.0.1 --directory "$2" "$1" > "$work/web.log" 2>&1 &
    wait_for curl --fail "http://127.0.0.1:$1/"
}

# Like a public registry, this one needs TLS and a login. plain.yml serves the same storage without either.
start_registry() { # start_registry PORT
    local directory=$work/registry password=rehearsal
    mkdir -p "$directory/trusted"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry \
        -addext subjectAltName=IP:127.0.0.1 -keyout "$directory/key.pem" -out "$directory/trusted/cert.pem" 2> /dev/null
    htpasswd -Bbn owner $password > "$directory/users"
    cat > "$directory/plain.yml" << END
version: 0.1
storage: {filesystem: {rootdirectory: "$directory/storage"}}
http:
  addr: 127.0.0.1:$1
END
    cat "$directory/plain.yml" - > "$directory/secure.yml" << END
  tls: {certificate: "$directory/trusted/cert.pem", key: "$directory/key.pem"}
auth: {htpasswd: {realm: test, path: "$directory/users"}}
END
    # The registry would take variables such as REGISTRY_AUTH_FILE for its own settings.
    env -i setpriv --pdeathsig KILL docker-registry serve "$directory/secure.yml" > "$directory/log" 2>&1 &
    wait_for curl --cacert "$directory/trusted/cert.pem" "https://127.0.0.1:$1/"
    export SSL_CERT_DIR=$directory/trusted REGISTRY_USER=owner REGISTRY_PASSWORD=$password
    export REGISTRY_AUTH_FILE=$directory/login.json HELM_REGISTRY_CONFIG=$directory/login.json
    skopeo login --username owner --password-stdin "127.0.0.1:$1" <<< $password > /dev/null
}
