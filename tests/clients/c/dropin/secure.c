/*
 * TLS and SASL by the functions of Apache's header. Prints the state of the session and, once it is
 * connected, the number of the root's children.
 *
 *   secure ssl HOST:PORT CA,CERTIFICATE,KEY
 *   secure digest HOST:PORT USER PASSWORD-FILE
 *   secure decrypted HOST:PORT USER PASSWORD-FILE
 */
#define HAVE_OPENSSL_H 1
#define HAVE_CYRUS_SASL_H 1
#include "common.h"

static int state;

static void told(zhandle_t *zh, int type, int now, const char *path, void *context) {
    (void)zh, (void)path, (void)context;
    if (type == ZOO_SESSION_EVENT) {
        state = now;
        step();
    }
}

/* The content of the file is the password backwards. */
static int decrypt(const char *content, size_t length, void *context, char *to, size_t room,
                   size_t *written) {
    size_t at;

    if (context != &state || room < length) return -1;
    for (at = 0; at < length; at++) to[at] = content[length - 1 - at];
    *written = length;
    return 0;
}

static zhandle_t *by_sasl(char **argv, int decrypted) {
    zoo_sasl_password_t password = {argv[4], &state, decrypt};
    sasl_callback_t *callbacks = decrypted
                                     ? zoo_sasl_make_password_callbacks(argv[3], NULL, &password)
                                     : zoo_sasl_make_basic_callbacks(argv[3], NULL, argv[4]);
    zoo_sasl_params_t params = {"zookeeper", "zk-sasl-md5", "DIGEST-MD5", callbacks};
    zhandle_t *zh = zookeeper_init_sasl(argv[2], told, 10000, NULL, NULL, 0, NULL, &params);

    free(callbacks);
    return zh;
}

int main(int argc, char **argv) {
    struct String_vector children;
    zhandle_t *zh;
    int result;

    if (argc < 4) return 2;
    zh = strcmp(argv[1], "ssl") == 0
             ? zookeeper_init_ssl(argv[2], argv[3], told, 10000, NULL, NULL, 0)
             : by_sasl(argv, strcmp(argv[1], "decrypted") == 0);
    if (!zh) {
        say("no handle: %s", strerror(errno));
        return 0;
    }
    await(1);
    say("state %d", state);
    if (state == ZOO_CONNECTED_STATE) {
        result = zoo_get_children(zh, "/", 0, &children);
        say("result %d, %d children", result, children.count);
        deallocate_String_vector(&children);
    }
    zookeeper_close(zh);
    return 0;
}
