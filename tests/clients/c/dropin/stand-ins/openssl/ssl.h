/* Stands in for the header of OpenSSL: the names that zookeeper.h takes from it. */
#ifndef SSL_H
#define SSL_H

typedef struct ssl_st SSL;
typedef struct ssl_ctx_st SSL_CTX;

#endif
