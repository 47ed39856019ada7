/* Apache's C client against the server of with-tls.sh: with a certificate, then with DIGEST-MD5. */
#include <assert.h>
#include <signal.h>
#include <sys/socket.h>

#include "dropin/common.h"

static char large[1000000], back[sizeof large];

static void watcher(zhandle_t *zh, int type, int state, const char *path, void *context) {
    (void)zh, (void)path, (void)context;
    if (type == ZOO_CHANGED_EVENT || (type == ZOO_SESSION_EVENT && state == ZOO_CONNECTED_STATE)) step();
}

/* Ends the library's connection, which is the only one of this program. */
static void cut(void) {
    for (int fd = 3; fd < 64; fd++) {
        struct sockaddr_storage peer;
        socklen_t size = sizeof peer;

        if (getpeername(fd, (struct sockaddr *)&peer, &size) == 0 && peer.ss_family == AF_INET)
            shutdown(fd, SHUT_RDWR);
    }
}

/* Works with an ephemeral znode that only this identity may use, before and after a lost connection. */
static void work(zhandle_t *zh, char *scheme, char *id) {
    struct ACL entry = {ZOO_PERM_ALL, {scheme, id}};
    struct ACL_vector acl = {1, &entry};
    char path[32];

    await(1);
    snprintf(path, sizeof path, "/%s", scheme);
    assert(zoo_create(zh, path, large, sizeof large, &acl, ZOO_EPHEMERAL, NULL, 0) == ZOK);
    for (int round = 0; round < 2; round++) {
        int length = sizeof back;

        assert(zoo_get(zh, path, 1, back, &length, NULL) == ZOK);
        assert(length == sizeof large && memcmp(large, back, sizeof large) == 0);
        cut();
        await(1);
        assert(zoo_set(zh, path, large, sizeof large, round) == ZOK);
        await(1);
    }
    zookeeper_close(zh);
    say("ok      %s: a megabyte, a watch, reconnects", scheme);
}

int main(void) {
    zoo_sasl_params_t sasl = {.service = "zookeeper", .host = "zk-sasl-md5", .mechlist = "DIGEST-MD5"};

    signal(SIGPIPE, SIG_IGN);
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    memset(large, 7, sizeof large);
    assert(chdir(getenv("ZK_FILES")) == 0);
    work(zookeeper_init_ssl(getenv("ZK_ADDRESS"), "ca.pem,alice.crt,alice.key,none", watcher, 10000, NULL, NULL, 0),
         "x509", "CN=alice");
    assert(sasl_client_init(NULL) == SASL_OK);
    sasl.callbacks = zoo_sasl_make_basic_callbacks("bob", NULL, "password");
    work(zookeeper_init_sasl(getenv("ZK_PLAIN"), watcher, 10000, NULL, NULL, 0, NULL, &sasl), "sasl", "bob");
    return 0;
}
