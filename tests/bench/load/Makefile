# Builds the load generators, the null server and the delayed devices into BIN.
# Only zkload needs libzookeeper-mt-dev, and the output of `cargo xtask capi` in ZKCLIENT.
# Only rawload-tls needs libssl-dev.
BIN ?= ../../../target/bench/bin
ZKCLIENT ?= ../../../target/capi
CFLAGS = -std=c23 -D_GNU_SOURCE -O3 -flto -g -Wall -Wextra -Werror

.PHONY: all tls delays trace zkload
all: $(BIN)/rawload $(BIN)/nullserver
tls: $(BIN)/rawload-tls
delays: $(BIN)/delaynet $(BIN)/delaydisk
trace: $(BIN)/iotrace.so
zkload: $(BIN)/zkload $(BIN)/zkload-capi

$(BIN)/delaynet $(BIN)/delaydisk: delay.c
$(BIN)/rawload $(BIN)/nullserver $(BIN)/zkload $(BIN)/zkload-capi: dataset.c options.c wire.c transport_tcp.c
$(BIN)/rawload $(BIN)/rawload-tls: client.c measure.c replies.c requests.c
$(BIN)/nullserver: nulllog.c
$(BIN)/zkload: measure.c library_zookeeper.c
$(BIN)/zkload: LDLIBS = -lzookeeper_mt -pthread

$(BIN)/%: %.c $(wildcard *.h) Makefile
	mkdir -p $(BIN)
	$(CC) $(CFLAGS) -o $@ $(filter %.c,$^) $(LDLIBS)

$(BIN)/iotrace.so: iotrace.c Makefile
	mkdir -p $(BIN)
	$(CC) $(CFLAGS) -shared -fPIC -o $@ $<

$(BIN)/zkload-capi: zkload.c measure.c library_zkclient.c $(wildcard *.h) Makefile
	mkdir -p $(BIN)
	$(CC) $(CFLAGS) -I"$(ZKCLIENT)/include" -o $@ $(filter %.c,$^) -L"$(ZKCLIENT)/lib" -lzkclient -pthread

$(BIN)/rawload-tls: rawload.c dataset.c options.c wire.c transport_tls.c $(wildcard *.h) Makefile
	mkdir -p $(BIN)
	$(CC) $(CFLAGS) -o $@ $(filter %.c,$^) -lssl -lcrypto
