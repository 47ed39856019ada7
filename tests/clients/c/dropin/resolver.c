/*
 * The errno that each error of the resolver becomes. This program's getaddrinfo replaces the
 * system's, so no name server is asked. The argument is the address of a server.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>

#include "common.h"

#define FAILURE(code) {#code, code}

static const struct {
    const char *host;
    int code;
} failures[] = {
    FAILURE(EAI_ADDRFAMILY), FAILURE(EAI_AGAIN),    FAILURE(EAI_BADFLAGS), FAILURE(EAI_FAIL),
    FAILURE(EAI_FAMILY),     FAILURE(EAI_MEMORY),   FAILURE(EAI_NODATA),   FAILURE(EAI_NONAME),
    FAILURE(EAI_OVERFLOW),   FAILURE(EAI_SERVICE),  FAILURE(EAI_SOCKTYPE), FAILURE(EAI_SYSTEM),
};
enum { FAILURES = sizeof failures / sizeof *failures };

/* The errno that comes with EAI_SYSTEM. */
static _Atomic int system_errno = EMFILE;

/* A host that is named after an error fails with it. */
int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **found) {
    typeof(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");

    for (int at = 0; at < FAILURES; at++) {
        if (strcmp(host, failures[at].host) == 0) {
            errno = failures[at].code == EAI_SYSTEM ? system_errno : 0;
            return failures[at].code;
        }
    }
    return real(host, service, hints, found);
}

static void try_hosts(const char *hosts, const char *server) {
    zhandle_t *zh = zookeeper_init(hosts, NULL, 30000, NULL, NULL, 0);
    int rc;

    say("zookeeper_init %s: %s", hosts, zh ? "ok" : strerror(errno));
    if (zh) {
        zookeeper_close(zh);
    }
    zh = zookeeper_init(server, NULL, 30000, NULL, NULL, 0);
    errno = 0;
    rc = zoo_set_servers(zh, hosts);
    say("zoo_set_servers %s: %d %s", hosts, rc, rc == ZOK ? "ok" : strerror(errno));
    zookeeper_close(zh);
}

int main(int count, char **arguments) {
    char hosts[128];

    if (count != 2) {
        return 2;
    }
    zoo_set_debug_level(0);
    for (int at = 0; at < FAILURES; at++) {
        snprintf(hosts, sizeof hosts, "%s:1", failures[at].host);
        try_hosts(hosts, arguments[1]);
    }
    system_errno = ENOENT;
    try_hosts("EAI_SYSTEM:1", arguments[1]);
    system_errno = ENOMEM;
    try_hosts("EAI_SYSTEM:1", arguments[1]);
    /* The last failure decides, and one address is enough. */
    try_hosts("EAI_NONAME:1,EAI_AGAIN:1", arguments[1]);
    try_hosts("EAI_AGAIN:1,EAI_NONAME:1", arguments[1]);
    snprintf(hosts, sizeof hosts, "EAI_AGAIN:1,%s,EAI_NONAME:1", arguments[1]);
    try_hosts(hosts, arguments[1]);
    return 0;
}
