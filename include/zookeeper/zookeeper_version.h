/* The version of ZooKeeper's C client that these headers match. License: Apache-2.0. */
#ifndef ZOOKEEPER_VERSION_H_
#define ZOOKEEPER_VERSION_H_

#define ZOO_VERSION "3.10.0"

/* ZooKeeper defined these macros up to version 3.5, and old bindings still check them. */
#define ZOO_MAJOR_VERSION 3
#define ZOO_MINOR_VERSION 10
#define ZOO_PATCH_VERSION 0

#endif
