# Builds the load generators and the null server into BIN. Only zkload needs libzookeeper-mt-dev.
BIN ?= ../../../target/bench/bin
CFLAGS = -std=c11 -D_GNU_SOURCE -O3 -flto -g -Wall -Wextra -Werror

.PHONY: all zkload
all: $(BIN)/rawload $(BIN)/nullserver
zkload: $(BIN)/zkload

$(BIN)/rawload: client.c measure.c replies.c requests.c
$(BIN)/nullserver: nulllog.c
$(BIN)/zkload: measure.c
$(BIN)/zkload: LDLIBS = -lzookeeper_mt -pthread

$(BIN)/%: %.c dataset.c options.c wire.c $(wildcard *.h) Makefile
	mkdir -p $(BIN)
	$(CC) $(CFLAGS) -o $@ $(filter %.c,$^) $(LDLIBS)
