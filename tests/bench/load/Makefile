# Builds the load generators, the null server and the delayed devices into BIN.
# Only zkload needs libzookeeper-mt-dev.
BIN ?= ../../../target/bench/bin
CFLAGS = -std=c11 -D_GNU_SOURCE -O3 -flto -g -Wall -Wextra -Werror

.PHONY: all delays zkload
all: $(BIN)/rawload $(BIN)/nullserver
delays: $(BIN)/delaynet $(BIN)/delaydisk
zkload: $(BIN)/zkload

$(BIN)/delaynet $(BIN)/delaydisk: delay.c
$(BIN)/rawload $(BIN)/nullserver $(BIN)/zkload: dataset.c options.c wire.c
$(BIN)/rawload: client.c measure.c replies.c requests.c
$(BIN)/nullserver: nulllog.c
$(BIN)/zkload: measure.c
$(BIN)/zkload: LDLIBS = -lzookeeper_mt -pthread

$(BIN)/%: %.c $(wildcard *.h) Makefile
	mkdir -p $(BIN)
	$(CC) $(CFLAGS) -o $@ $(filter %.c,$^) $(LDLIBS)
