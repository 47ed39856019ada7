package main

import (
	"fmt"
	"math"
	"sync/atomic"
	"time"
)

const (
	unlimited = math.MaxInt
	children  = 10_000
)

var small, large = make([]byte, 100), make([]byte, 500_000)

func child(number int) string {
	return fmt.Sprintf("/wide/child-%010d", number)
}

func fill(c client) {
	for _, path := range []string{"/a", "/epoch", "/lock", "/wide"} {
		c.create(path, small)
	}
	if c.create("/large", large) {
		const workers = 50
		together(workers, func(worker int) {
			for number := worker; number < children; number += workers {
				c.create(child(number), small)
			}
		})
	}
}

// Makes the log grow, and leaves only an empty znode in the tree.
func writeLog(c client, bytes int) {
	const path, workers = "/aging", 8
	c.create(path, nil)
	remaining := atomic.Int64{}
	remaining.Store(int64(bytes))
	together(workers, func(int) {
		for remaining.Add(-int64(len(large))) >= 0 {
			c.set(path, large)
		}
	})
	c.set(path, nil)
}

func read(c client, path string, isCurrent bool, expected []byte) {
	check(len(c.get(path, isCurrent)) == len(expected), "a read has the wrong length")
}

func oneSession(c client) {
	measure("single read", 1, unlimited, func(int) { read(c, "/a", false, small) })
	measure("sync and read", 1, unlimited, func(int) { read(c, "/a", true, small) })
	measure("single write", 1, unlimited, func(int) { c.set("/a", small) })
	measure("create of an existing znode", 1, unlimited, func(int) { check(!c.create("/a", small), "it was created twice") })
	measure("Kafka controller pattern", 10, unlimited, func(worker int) {
		c.guardedSet("/epoch", child(worker), c.get(child(worker), false))
	})
	measure("list of 10,000", 1, unlimited, func(int) { check(c.list("/wide") == children, "a list is incomplete") })
}

func manySessions() {
	const writers, lock = "30 writers", "lock among 30"
	if !isWanted(writers) && !isWanted(lock) {
		return
	}
	clients, holders := connect(30), atomic.Int32{}
	defer closeAll(clients)
	measure(writers, len(clients), unlimited, func(worker int) { clients[worker].set(child(worker), small) })
	measure(lock, len(clients), unlimited, func(worker int) {
		clients[worker].locked("/lock", func() {
			check(holders.Add(1) == 1, "the lock has two holders")
			holders.Add(-1)
		})
	})
}

// The writes are limited, because etcd keeps every version.
func largeValues(c client) {
	measure("write of 10 KB", 1, 3000, func(int) { c.set("/large", large[:10_000]) })
	measure("write of 500 KB", 1, 200, func(int) { c.set("/large", large) })
	const largeRead = "read of 500 KB"
	if isWanted(largeRead) {
		c.set("/large", large)
		measure(largeRead, 1, unlimited, func(int) { read(c, "/large", false, large) })
	}
}

func concurrentReads(c client) {
	measure("100 reads in flight", 100, unlimited, func(int) { read(c, "/a", false, small) })
}

// All services register at once. An operation ends when its service has seen all others.
func services(c client) {
	const name = "services watch each other"
	if !isWanted(name) {
		return
	}
	group := fmt.Sprint("/services-", time.Now().UnixNano())
	c.create(group, small)
	clients := connect(*serviceCount)
	defer closeAll(clients)
	measure(name, len(clients), 1, func(worker int) {
		clients[worker].join(group, fmt.Sprint("service-", worker), len(clients))
	})
}
