/* The client library that zkload measures. Every function exits the program on a failure. */
#pragma once

/* Opens a session with the servers in the options, and waits until it is established. */
void *library_connect(void);
void library_close(void *handle);

/* These start a request, whose reply is passed to on_data or on_stat with the same context. */
void library_get(void *handle, const char *path, void *context);
void library_set(void *handle, const char *path, const char *value, int bytes, void *context);

/* zkload defines these. `stat_bytes` is the data length in the znode's stat. */
void on_data(const char *value, int bytes, int stat_bytes, void *context);
void on_stat(int stat_bytes, void *context);
