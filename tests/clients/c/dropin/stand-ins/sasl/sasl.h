/* Stands in for the header of Cyrus SASL: the one type that zookeeper.h takes from it. */
#ifndef SASL_H
#define SASL_H

typedef struct sasl_callback {
    unsigned long id;
    int (*proc)(void);
    void *context;
} sasl_callback_t;

#endif
