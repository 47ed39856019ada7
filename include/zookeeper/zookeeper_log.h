/* Lets applications write log messages in the library's format. License: Apache-2.0. */
#ifndef ZK_LOG_H_
#define ZK_LOG_H_

#include <zookeeper.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The current log level, or 0 if logging is disabled. Change it with zoo_set_debug_level. */
extern ZOOAPI ZooLogLevel logLevel;

/* The destinations for the LOG_* macros: a handle's callback, or the process-wide log stream. */
#define LOGCALLBACK(_zh) zoo_get_log_callback(_zh)
#define LOGSTREAM NULL

#define LOG_ERROR(_cb, ...) \
    if (logLevel >= ZOO_LOG_LEVEL_ERROR) \
        log_message(_cb, ZOO_LOG_LEVEL_ERROR, __LINE__, __func__, __VA_ARGS__)
#define LOG_WARN(_cb, ...) \
    if (logLevel >= ZOO_LOG_LEVEL_WARN) \
        log_message(_cb, ZOO_LOG_LEVEL_WARN, __LINE__, __func__, __VA_ARGS__)
#define LOG_INFO(_cb, ...) \
    if (logLevel >= ZOO_LOG_LEVEL_INFO) \
        log_message(_cb, ZOO_LOG_LEVEL_INFO, __LINE__, __func__, __VA_ARGS__)
#define LOG_DEBUG(_cb, ...) \
    if (logLevel == ZOO_LOG_LEVEL_DEBUG) \
        log_message(_cb, ZOO_LOG_LEVEL_DEBUG, __LINE__, __func__, __VA_ARGS__)

/*
 * Formats a message like printf, and prefixes it with the time, process ID and thread ID. The line
 * goes to callback, or to the log stream if callback is NULL. Messages are truncated at 4 KiB.
 */
ZOOAPI void log_message(log_callback_fn callback, ZooLogLevel curLevel, int line,
                        const char *funcName, const char *format, ...);

/* Returns the stream set by zoo_set_log_stream, or stderr by default. */
FILE *zoo_get_log_stream(void);

#ifdef __cplusplus
}
#endif

#endif
