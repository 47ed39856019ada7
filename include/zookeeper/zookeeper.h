/*
 * The API of ZooKeeper's C client, version 3.10, as provided by zk-agent's libzookeeper_mt.so.2 and
 * libzookeeper_st.so.2. License: Apache-2.0.
 *
 * This is an independent implementation. Programs written for ZooKeeper's header compile with this
 * one, and run with either implementation. For the multithreaded library, compile with -DTHREADED
 * and link with -lzookeeper_mt. For the single-threaded library, omit -DTHREADED and link with
 * -lzookeeper_st. The THREADED macro also selects which functions are declared.
 *
 * Strings are NUL-terminated UTF-8. Unless noted otherwise, the library copies every argument
 * before a call returns.
 *
 * In the multithreaded library, you can call any function from any thread, including from
 * callbacks. A handle's callbacks run one at a time on a library thread. In the single-threaded
 * library, a handle belongs to one thread, and callbacks run inside zookeeper_interest,
 * zookeeper_process and zookeeper_close.
 */
#ifndef ZOOKEEPER_H_
#define ZOOKEEPER_H_

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>

#ifdef HAVE_OPENSSL_H
#include <openssl/ssl.h>
#endif
#ifdef HAVE_CYRUS_SASL_H
#include <sasl/sasl.h>
#endif

#include "proto.h"
#include "recordio.h"
#include "zookeeper.jute.h"
#include "zookeeper_version.h"

#ifndef ZOOAPI
#define ZOOAPI
#endif

/* The result codes of calls and completions. zerror returns a description of each. */
enum ZOO_ERRORS {
    ZOK = 0,

    /* System, connection and library errors range from -1 to -15. */
    ZSYSTEMERROR = -1,            /* a system call failed; see errno */
    ZRUNTIMEINCONSISTENCY = -2,   /* a reply was out of order, or a multi skipped the operation */
    ZDATAINCONSISTENCY = -3,      /* the server's data is inconsistent */
    ZCONNECTIONLOSS = -4,         /* the connection broke; the request may have been executed */
    ZMARSHALLINGERROR = -5,       /* the handle is closing, or a reply could not be decoded */
    ZUNIMPLEMENTED = -6,          /* the operation is unsupported, or not allowed in a multi */
    ZOPERATIONTIMEOUT = -7,       /* the server did not respond in time */
    ZBADARGUMENTS = -8,           /* an argument is invalid */
    ZINVALIDSTATE = -9,           /* the session has expired or its authentication failed */
    ZNEWCONFIGNOQUORUM = -13,     /* too few servers in the new configuration are up to date */
    ZRECONFIGINPROGRESS = -14,    /* another reconfiguration is in progress */
    ZSSLCONNECTIONERROR = -15,    /* the TLS handshake failed */

    /* Server errors are -100 and below. */
    ZAPIERROR = -100,
    ZNONODE = -101,
    ZNOAUTH = -102,               /* the ACL does not allow the operation */
    ZBADVERSION = -103,           /* the znode does not have the expected version */
    ZNOCHILDRENFOREPHEMERALS = -108,
    ZNODEEXISTS = -110,
    ZNOTEMPTY = -111,             /* the znode has children */
    ZSESSIONEXPIRED = -112,
    ZINVALIDCALLBACK = -113,
    ZINVALIDACL = -114,
    ZAUTHFAILED = -115,
    ZCLOSING = -116,              /* the handle was closed before the reply arrived */
    ZNOTHING = -117,              /* zookeeper_process had nothing to do (not an error) */
    ZSESSIONMOVED = -118,         /* the session has moved to another server */
    ZNOTREADONLY = -119,          /* a write was sent to a read-only server */
    ZEPHEMERALONLOCALSESSION = -120,
    ZNOWATCHER = -121,            /* the watch does not exist */
    ZRECONFIGDISABLED = -123,
    ZSESSIONCLOSEDREQUIRESASLAUTH = -124,
    ZTHROTTLEDOP = -127           /* the server is overloaded */
};

#ifdef __cplusplus
extern "C" {
#endif

/* The log levels. Level 0, which has no name, disables logging. */
typedef enum {
    ZOO_LOG_LEVEL_ERROR = 1,
    ZOO_LOG_LEVEL_WARN = 2,
    ZOO_LOG_LEVEL_INFO = 3,
    ZOO_LOG_LEVEL_DEBUG = 4
} ZooLogLevel;

/* The permission flags of an ACL entry. */
extern ZOOAPI const int ZOO_PERM_READ;
extern ZOOAPI const int ZOO_PERM_WRITE;
extern ZOOAPI const int ZOO_PERM_CREATE;
extern ZOOAPI const int ZOO_PERM_DELETE;
extern ZOOAPI const int ZOO_PERM_ADMIN;
extern ZOOAPI const int ZOO_PERM_ALL;

/* The znode that holds the ensemble's configuration. */
#define ZOO_CONFIG_NODE "/zookeeper/config"

/*
 * The flags for zookeeper_init. ZOO_READONLY allows connections to a read-only server.
 * ZOO_NO_LOG_CLIENTENV keeps details of the host and user out of the log.
 */
#define ZOO_READONLY 1
#define ZOO_NO_LOG_CLIENTENV 2

/* Predefined IDs that stand for any client, and for the session's authenticated identities. */
extern ZOOAPI struct Id ZOO_ANYONE_ID_UNSAFE;
extern ZOOAPI struct Id ZOO_AUTH_IDS;

/* Predefined ACLs: full access for all, read access for all, full access for the creator. */
extern ZOOAPI struct ACL_vector ZOO_OPEN_ACL_UNSAFE;
extern ZOOAPI struct ACL_vector ZOO_READ_ACL_UNSAFE;
extern ZOOAPI struct ACL_vector ZOO_CREATOR_ALL_ACL;

/* The events that zookeeper_interest returns and zookeeper_process takes. */
extern ZOOAPI const int ZOOKEEPER_WRITE;
extern ZOOAPI const int ZOOKEEPER_READ;

/* The create modes. ZOO_SEQUENCE is a flag that older programs combine with ZOO_EPHEMERAL. */
extern ZOOAPI const int ZOO_PERSISTENT;
extern ZOOAPI const int ZOO_EPHEMERAL;
extern ZOOAPI const int ZOO_PERSISTENT_SEQUENTIAL;
extern ZOOAPI const int ZOO_EPHEMERAL_SEQUENTIAL;
extern ZOOAPI const int ZOO_CONTAINER;
extern ZOOAPI const int ZOO_PERSISTENT_WITH_TTL;
extern ZOOAPI const int ZOO_PERSISTENT_SEQUENTIAL_WITH_TTL;
extern ZOOAPI const int ZOO_SEQUENCE;

/*
 * The connection states. Negative states are final. State 0, which has no name, means that the
 * client is waiting before its next connection attempt.
 */
extern ZOOAPI const int ZOO_EXPIRED_SESSION_STATE;
extern ZOOAPI const int ZOO_AUTH_FAILED_STATE;
extern ZOOAPI const int ZOO_CONNECTING_STATE;
extern ZOOAPI const int ZOO_ASSOCIATING_STATE;
extern ZOOAPI const int ZOO_CONNECTED_STATE;
extern ZOOAPI const int ZOO_READONLY_STATE;
extern ZOOAPI const int ZOO_NOTCONNECTED_STATE;

/* The event types that are passed to watchers. */
extern ZOOAPI const int ZOO_CREATED_EVENT;
extern ZOOAPI const int ZOO_DELETED_EVENT;
extern ZOOAPI const int ZOO_CHANGED_EVENT;
extern ZOOAPI const int ZOO_CHILD_EVENT;
extern ZOOAPI const int ZOO_SESSION_EVENT;
extern ZOOAPI const int ZOO_NOTWATCHING_EVENT;

/* A client handle, created by zookeeper_init and freed by zookeeper_close. */
typedef struct _zhandle zhandle_t;

/* The TLS file names and password from the cert argument of zookeeper_init_ssl. */
typedef struct _zcert {
    char *certstr;
    char *ca;
    char *cert;
    char *key;
    char *passwd;
} zcert_t;

/* A connection. This type is declared only so that programs that refer to it still compile. */
typedef struct _zsock {
    int sock;
    zcert_t *cert;
#ifdef HAVE_OPENSSL_H
    SSL *ssl_sock;
    SSL_CTX *ssl_ctx;
#endif
} zsock_t;

/* The credentials needed to resume a session. passwd holds 16 raw bytes, not a string. */
typedef struct {
    int64_t client_id;
    char passwd[16];
} clientid_t;

/* One operation in a multi. Initialize it with one of the zoo_*_op_init functions. */
typedef struct zoo_op {
    int type;
#ifdef __GNUC__
    __extension__
#endif
    union {
        struct {
            const char *path;
            const char *data;
            int datalen;
            char *buf;
            int buflen;
            const struct ACL_vector *acl;
            int flags;
            int64_t ttl;
        } create_op;
        struct {
            const char *path;
            int version;
        } delete_op;
        struct {
            const char *path;
            const char *data;
            int datalen;
            int version;
            struct Stat *stat;
        } set_op;
        struct {
            const char *path;
            int version;
        } check_op;
    };
} zoo_op_t;

/*
 * The result of one operation in a multi, where err is the result code. After a create, value and
 * valuelen describe the operation's path buffer. After a set, stat points to the operation's stat.
 * Both pointers are NULL if the multi failed.
 */
typedef struct zoo_op_result {
    int err;
    char *value;
    int valuelen;
    struct Stat *stat;
} zoo_op_result_t;

/*
 * These functions initialize the operations of a multi, and take the same arguments as zoo_create,
 * zoo_delete and zoo_set. Paths, data and ACLs are not copied until you call zoo_multi or
 * zoo_amulti. path_buffer and stat must remain valid until the multi completes.
 */
ZOOAPI void zoo_create_op_init(zoo_op_t *op, const char *path, const char *value, int valuelen,
                               const struct ACL_vector *acl, int mode, char *path_buffer,
                               int path_buffer_len);
ZOOAPI void zoo_delete_op_init(zoo_op_t *op, const char *path, int version);
ZOOAPI void zoo_set_op_init(zoo_op_t *op, const char *path, const char *buffer, int buflen,
                            int version, struct Stat *stat);
ZOOAPI void zoo_check_op_init(zoo_op_t *op, const char *path, int version);

/*
 * A callback that receives an event type, the connection state and the znode's path. The path is
 * empty for a session event, and is valid only until the callback returns. A watch fires once, but
 * session events do not remove it.
 */
typedef void (*watcher_fn)(zhandle_t *zh, int type, int state, const char *path, void *watcherCtx);

/* A callback that receives a log line without a trailing newline. It can run on any thread. */
typedef void (*log_callback_fn)(const char *message);

/* ---- Handles ------------------------------------------------------------------------------- */

/*
 * Creates a handle without waiting for a connection.
 *
 * - host is the connection string, "host:port[,host:port...][/chroot]".
 * - fn is the default watcher, which is called when the handle connects.
 * - recv_timeout is the requested session timeout in milliseconds.
 * - clientid identifies a session to resume, or is NULL.
 * - context is passed to the default watcher. See zoo_set_context.
 * - flags is 0, or a bitwise OR of ZOO_READONLY and ZOO_NO_LOG_CLIENTENV.
 *
 * On failure, returns NULL and sets errno. EINVAL means that host is invalid, and ENOENT means that
 * no hostname could be resolved. ENOMEM, EAGAIN and EMFILE indicate a lack of resources.
 */
ZOOAPI zhandle_t *zookeeper_init(const char *host, watcher_fn fn, int recv_timeout,
                                 const clientid_t *clientid, void *context, int flags);

/* Works like zookeeper_init, but sends all of the handle's log messages to log_callback. */
ZOOAPI zhandle_t *zookeeper_init2(const char *host, watcher_fn fn, int recv_timeout,
                                  const clientid_t *clientid, void *context, int flags,
                                  log_callback_fn log_callback);

#ifdef HAVE_OPENSSL_H
/*
 * Works like zookeeper_init, but connects over TLS.
 *
 * cert is a comma-separated list of PEM files. Use "ca" alone, "ca,certificate,key" to present a
 * client certificate, or "ca,certificate,key,password" if the key is encrypted. The server's
 * certificate must be issued by that CA. Unlike in ZooKeeper's library, it must also contain the
 * server's host name, unless the environment variable ZKC_VERIFY_HOSTNAME is false.
 * Returns NULL and sets errno to EINVAL if a file cannot be used.
 */
ZOOAPI zhandle_t *zookeeper_init_ssl(const char *host, const char *cert, watcher_fn fn,
                                     int recv_timeout, const clientid_t *clientid, void *context,
                                     int flags);
#endif

/* This function is declared for old programs, but neither library exports it. */
ZOOAPI void close_zsock(zsock_t *zsock);

#ifdef HAVE_CYRUS_SASL_H
/*
 * The SASL parameters. mechlist must include DIGEST-MD5 or GSSAPI. service defaults to "zookeeper".
 * host is used only by GSSAPI, and defaults to the server's hostname. The callbacks are called only
 * during zookeeper_init_sasl.
 */
typedef struct zoo_sasl_params {
    const char *service;
    const char *host;
    const char *mechlist;
    const sasl_callback_t *callbacks;
} zoo_sasl_params_t;

typedef int (*zoo_sasl_password_callback_t)(const char *content, size_t content_len, void *context,
                                            char *buf, size_t buf_len, size_t *passwd_len);

typedef struct zoo_sasl_password {
    const char *password_file;
    void *context;
    zoo_sasl_password_callback_t callback;
} zoo_sasl_password_t;

ZOOAPI zhandle_t *zookeeper_init_sasl(const char *host, watcher_fn fn, int recv_timeout,
                                      const clientid_t *clientid, void *context, int flags,
                                      log_callback_fn log_callback,
                                      zoo_sasl_params_t *sasl_params);
ZOOAPI sasl_callback_t *zoo_sasl_make_basic_callbacks(const char *user, const char *realm,
                                                      const char *password_file);
ZOOAPI sasl_callback_t *zoo_sasl_make_password_callbacks(const char *user, const char *realm,
                                                         zoo_sasl_password_t *password);
#endif

/* Returns the ZOO_VERSION that the loaded library was built with. */
ZOOAPI const char *zoo_version_str(void);

/*
 * Ends the session and frees the handle. Pending completions are first called with ZCLOSING.
 *
 * If you call this function from one of the handle's callbacks, it returns immediately, and the
 * handle is freed after the callback. Otherwise, it waits for any running callback to return.
 */
ZOOAPI int zookeeper_close(zhandle_t *zh);

/*
 * Replaces the server list, which must not include a chroot. The handle reconnects if its current
 * server is not in the new list, and may also reconnect to balance the load. If the call returns
 * ZBADARGUMENTS, the old list remains in use.
 */
ZOOAPI int zoo_set_servers(zhandle_t *zh, const char *hosts);

/*
 * In ZooKeeper's library, sets the minimum interval between hostname lookups (0 for no minimum, -1
 * to disable them). This library only validates the value, because it repeats a lookup only after
 * losing a connection.
 */
ZOOAPI int zoo_set_servers_resolution_delay(zhandle_t *zh, int delay_ms);

/* Makes the next connection attempt skip one server in the list. */
ZOOAPI void zoo_cycle_next_server(zhandle_t *zh);

/*
 * Returns the current server as "address:port". The string is valid until the same thread calls
 * this function again.
 */
ZOOAPI const char *zoo_get_current_server(zhandle_t *zh);

/*
 * Returns the credentials needed to resume this session. The pointer is valid for as long as the
 * handle. client_id is 0 until a session is established.
 */
ZOOAPI const clientid_t *zoo_client_id(zhandle_t *zh);

/*
 * Returns the negotiated session timeout in milliseconds, or the requested timeout if no session
 * has been established yet.
 */
ZOOAPI int zoo_recv_timeout(zhandle_t *zh);

/*
 * These functions get and set the default watcher's context. A change applies only to watches that
 * are set afterward. The library never dereferences the pointer.
 */
ZOOAPI const void *zoo_get_context(zhandle_t *zh);
ZOOAPI void zoo_set_context(zhandle_t *zh, void *context);

/* Replaces the default watcher and returns the previous one. Pass NULL to remove it. */
ZOOAPI watcher_fn zoo_set_watcher(zhandle_t *zh, watcher_fn newFn);

/* Writes the server's address to addr. Returns NULL if not connected, or if *addr_len is too
 * small. */
ZOOAPI struct sockaddr *zookeeper_get_connected_host(zhandle_t *zh, struct sockaddr *addr,
                                                     socklen_t *addr_len);

/* Returns the handle's connection state. */
ZOOAPI int zoo_state(zhandle_t *zh);

/* Returns ZINVALIDSTATE if the handle has failed permanently, and ZOK otherwise. */
ZOOAPI int is_unrecoverable(zhandle_t *zh);

#ifndef THREADED
/*
 * These functions drive the single-threaded library. Call zookeeper_interest, and wait up to *tv
 * for the events in *interest on *fd, which is -1 if there is nothing to poll. Then pass the events
 * that occurred to zookeeper_process. You can retry after any error except ZINVALIDSTATE.
 */
ZOOAPI int zookeeper_interest(zhandle_t *zh, int *fd, int *interest, struct timeval *tv);
ZOOAPI int zookeeper_process(zhandle_t *zh, int events);
#endif

/* ---- Asynchronous calls -------------------------------------------------------------------- */

/*
 * The completion callbacks. rc is the result code, and data is the pointer that you passed to the
 * call. The other pointers are NULL unless rc is ZOK. They belong to the library, and are valid
 * only until the callback returns.
 */
typedef void (*void_completion_t)(int rc, const void *data);
typedef void (*stat_completion_t)(int rc, const struct Stat *stat, const void *data);
/* value_len is -1 for a znode without data; value is not NUL-terminated. */
typedef void (*data_completion_t)(int rc, const char *value, int value_len,
                                  const struct Stat *stat, const void *data);
typedef void (*strings_completion_t)(int rc, const struct String_vector *strings,
                                     const void *data);
typedef void (*strings_stat_completion_t)(int rc, const struct String_vector *strings,
                                          const struct Stat *stat, const void *data);
typedef void (*string_completion_t)(int rc, const char *value, const void *data);
typedef void (*string_stat_completion_t)(int rc, const char *string, const struct Stat *stat,
                                         const void *data);
typedef void (*acl_completion_t)(int rc, struct ACL_vector *acl, struct Stat *stat,
                                 const void *data);

/*
 * Each function returns ZOK if it queued the request, in which case the completion is called
 * exactly once. Otherwise, it returns ZBADARGUMENTS, ZINVALIDSTATE or ZMARSHALLINGERROR, and the
 * completion is never called.
 *
 * A NULL value with a length of -1 means null data. A version of -1 matches any version. A nonzero
 * watch argument sets a watch with the default watcher. The zoo_aw* functions take a custom watcher
 * instead, and set no watch if it is NULL.
 */
ZOOAPI int zoo_acreate(zhandle_t *zh, const char *path, const char *value, int valuelen,
                       const struct ACL_vector *acl, int mode, string_completion_t completion,
                       const void *data);
/* ttl must be 1 to 0xffffffffff milliseconds for the TTL modes, and -1 for all other modes. */
ZOOAPI int zoo_acreate_ttl(zhandle_t *zh, const char *path, const char *value, int valuelen,
                           const struct ACL_vector *acl, int mode, int64_t ttl,
                           string_completion_t completion, const void *data);
ZOOAPI int zoo_acreate2(zhandle_t *zh, const char *path, const char *value, int valuelen,
                        const struct ACL_vector *acl, int mode,
                        string_stat_completion_t completion, const void *data);
ZOOAPI int zoo_acreate2_ttl(zhandle_t *zh, const char *path, const char *value, int valuelen,
                            const struct ACL_vector *acl, int mode, int64_t ttl,
                            string_stat_completion_t completion, const void *data);
ZOOAPI int zoo_adelete(zhandle_t *zh, const char *path, int version, void_completion_t completion,
                       const void *data);
/* The watch is set even if the znode does not exist. */
ZOOAPI int zoo_aexists(zhandle_t *zh, const char *path, int watch, stat_completion_t completion,
                       const void *data);
ZOOAPI int zoo_awexists(zhandle_t *zh, const char *path, watcher_fn watcher, void *watcherCtx,
                        stat_completion_t completion, const void *data);
ZOOAPI int zoo_aget(zhandle_t *zh, const char *path, int watch, data_completion_t completion,
                    const void *data);
ZOOAPI int zoo_awget(zhandle_t *zh, const char *path, watcher_fn watcher, void *watcherCtx,
                     data_completion_t completion, const void *data);
/* Reads the ensemble's configuration. */
ZOOAPI int zoo_agetconfig(zhandle_t *zh, int watch, data_completion_t completion,
                          const void *data);
ZOOAPI int zoo_awgetconfig(zhandle_t *zh, watcher_fn watcher, void *watcherCtx,
                           data_completion_t completion, const void *data);
/*
 * Changes the ensemble's membership. Pass either joining and leaving, or members, and use NULL for
 * the other arguments. A version of -1 matches any configuration version.
 */
ZOOAPI int zoo_areconfig(zhandle_t *zh, const char *joining, const char *leaving,
                         const char *members, int64_t version, data_completion_t dc,
                         const void *data);
ZOOAPI int zoo_aset(zhandle_t *zh, const char *path, const char *buffer, int buflen, int version,
                    stat_completion_t completion, const void *data);
ZOOAPI int zoo_aget_children(zhandle_t *zh, const char *path, int watch,
                             strings_completion_t completion, const void *data);
ZOOAPI int zoo_awget_children(zhandle_t *zh, const char *path, watcher_fn watcher,
                              void *watcherCtx, strings_completion_t completion,
                              const void *data);
ZOOAPI int zoo_aget_children2(zhandle_t *zh, const char *path, int watch,
                              strings_stat_completion_t completion, const void *data);
ZOOAPI int zoo_awget_children2(zhandle_t *zh, const char *path, watcher_fn watcher,
                               void *watcherCtx, strings_stat_completion_t completion,
                               const void *data);
/* Brings the server up to date with the leader. */
ZOOAPI int zoo_async(zhandle_t *zh, const char *path, string_completion_t completion,
                     const void *data);
ZOOAPI int zoo_aget_acl(zhandle_t *zh, const char *path, acl_completion_t completion,
                        const void *data);
ZOOAPI int zoo_aset_acl(zhandle_t *zh, const char *path, int version, struct ACL_vector *acl,
                        void_completion_t completion, const void *data);
/* results must have count elements, and must remain valid until the completion is called. */
ZOOAPI int zoo_amulti(zhandle_t *zh, int count, const zoo_op_t *ops, zoo_op_result_t *results,
                      void_completion_t completion, const void *data);
/* Adds credentials for the lifetime of the handle. completion may be NULL. */
ZOOAPI int zoo_add_auth(zhandle_t *zh, const char *scheme, const char *cert, int certLen,
                        void_completion_t completion, const void *data);

/* The kinds of watches that can be removed. */
typedef enum { ZWATCHTYPE_CHILD = 1, ZWATCHTYPE_DATA = 2, ZWATCHTYPE_ANY = 3 } ZooWatcherType;

/*
 * These functions remove one watcher or all watchers from a path. If local is nonzero, they work
 * even when the server is unreachable.
 *
 * For completion, cast the function itself to void_completion_t *. ZooKeeper's header declares the
 * wrong type, and existing programs depend on it.
 */
ZOOAPI int zoo_aremove_watches(zhandle_t *zh, const char *path, ZooWatcherType wtype,
                               watcher_fn watcher, void *watcherCtx, int local,
                               void_completion_t *completion, const void *data);
ZOOAPI int zoo_aremove_all_watches(zhandle_t *zh, const char *path, ZooWatcherType wtype,
                                   int local, void_completion_t *completion, const void *data);
/* This function blocks, and is available only in the multithreaded library. */
ZOOAPI int zoo_remove_all_watches(zhandle_t *zh, const char *path, ZooWatcherType wtype,
                                  int local);

/* ---- Error messages, logging and global settings ------------------------------------------- */

/* Describes a result code, using strerror for positive values. Never returns NULL. */
ZOOAPI const char *zerror(int c);

/* These functions set the log level (0 disables logging) and the stream (NULL selects stderr). */
ZOOAPI void zoo_set_debug_level(ZooLogLevel logLevel);
ZOOAPI void zoo_set_log_stream(FILE *logStream);

/* These functions get and set a handle's log callback, which is used instead of the stream. */
ZOOAPI log_callback_fn zoo_get_log_callback(const zhandle_t *zh);
ZOOAPI void zoo_set_log_callback(zhandle_t *zh, log_callback_fn callback);

/* If yesOrNo is nonzero, new handles try their servers in the given order. */
ZOOAPI void zoo_deterministic_conn_order(int yesOrNo);

#ifdef THREADED
/* ---- Blocking calls ------------------------------------------------------------------------ */

/*
 * These functions return the result code, and write to their output arguments only on success.
 * path_buffer receives the created path, truncated to path_buffer_len - 1 bytes and terminated with
 * a NUL. The stat, strings and acl outputs may be NULL. Free strings with deallocate_String_vector,
 * and acl with deallocate_ACL_vector.
 */
ZOOAPI int zoo_create(zhandle_t *zh, const char *path, const char *value, int valuelen,
                      const struct ACL_vector *acl, int mode, char *path_buffer,
                      int path_buffer_len);
ZOOAPI int zoo_create_ttl(zhandle_t *zh, const char *path, const char *value, int valuelen,
                          const struct ACL_vector *acl, int mode, int64_t ttl, char *path_buffer,
                          int path_buffer_len);
ZOOAPI int zoo_create2(zhandle_t *zh, const char *path, const char *value, int valuelen,
                       const struct ACL_vector *acl, int mode, char *path_buffer,
                       int path_buffer_len, struct Stat *stat);
ZOOAPI int zoo_create2_ttl(zhandle_t *zh, const char *path, const char *value, int valuelen,
                           const struct ACL_vector *acl, int mode, int64_t ttl,
                           char *path_buffer, int path_buffer_len, struct Stat *stat);
ZOOAPI int zoo_delete(zhandle_t *zh, const char *path, int version);
ZOOAPI int zoo_exists(zhandle_t *zh, const char *path, int watch, struct Stat *stat);
ZOOAPI int zoo_wexists(zhandle_t *zh, const char *path, watcher_fn watcher, void *watcherCtx,
                       struct Stat *stat);
/*
 * Set *buffer_len to the size of buffer. On success, it receives the number of bytes written, or -1
 * for null data. Data that does not fit is truncated, which you can detect by comparing the length
 * with stat->dataLength.
 */
ZOOAPI int zoo_get(zhandle_t *zh, const char *path, int watch, char *buffer, int *buffer_len,
                   struct Stat *stat);
ZOOAPI int zoo_wget(zhandle_t *zh, const char *path, watcher_fn watcher, void *watcherCtx,
                    char *buffer, int *buffer_len, struct Stat *stat);
ZOOAPI int zoo_getconfig(zhandle_t *zh, int watch, char *buffer, int *buffer_len,
                         struct Stat *stat);
ZOOAPI int zoo_wgetconfig(zhandle_t *zh, watcher_fn watcher, void *watcherCtx, char *buffer,
                          int *buffer_len, struct Stat *stat);
ZOOAPI int zoo_reconfig(zhandle_t *zh, const char *joining, const char *leaving,
                        const char *members, int64_t version, char *buffer, int *buffer_len,
                        struct Stat *stat);
ZOOAPI int zoo_set(zhandle_t *zh, const char *path, const char *buffer, int buflen, int version);
ZOOAPI int zoo_set2(zhandle_t *zh, const char *path, const char *buffer, int buflen, int version,
                    struct Stat *stat);
ZOOAPI int zoo_get_children(zhandle_t *zh, const char *path, int watch,
                            struct String_vector *strings);
ZOOAPI int zoo_wget_children(zhandle_t *zh, const char *path, watcher_fn watcher,
                             void *watcherCtx, struct String_vector *strings);
ZOOAPI int zoo_get_children2(zhandle_t *zh, const char *path, int watch,
                             struct String_vector *strings, struct Stat *stat);
ZOOAPI int zoo_wget_children2(zhandle_t *zh, const char *path, watcher_fn watcher,
                              void *watcherCtx, struct String_vector *strings,
                              struct Stat *stat);
ZOOAPI int zoo_get_acl(zhandle_t *zh, const char *path, struct ACL_vector *acl,
                       struct Stat *stat);
ZOOAPI int zoo_set_acl(zhandle_t *zh, const char *path, int version,
                       const struct ACL_vector *acl);
/* Returns ZOK, or the error of the first failed operation. results must have count elements. */
ZOOAPI int zoo_multi(zhandle_t *zh, int count, const zoo_op_t *ops, zoo_op_result_t *results);
ZOOAPI int zoo_remove_watches(zhandle_t *zh, const char *path, ZooWatcherType wtype,
                              watcher_fn watcher, void *watcherCtx, int local);
#endif

#ifdef __cplusplus
}
#endif

#endif
