package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

const (
	znodesPerSize = 8
	drainTimeMax  = time.Minute
)

// An operation is one step of an application's thread, which waits for each reply.
type operation struct {
	name     string
	bytes    int // The approximate amount of data in flight.
	requests int
	watchers int // The number of additional sessions that the operation needs.
	run      func(t *thread)
	// The approximate amounts of data that the operation adds to the log and receives in replies.
	writtenBytes, readBytes int
}

type thread struct {
	zooKeeperClient
	watchers []client
	random   *rand.Rand
}

// The data consists of zeros, which the delayed disks do not have to keep in memory.
var payload = make([]byte, dataSizes[len(dataSizes)-1])

func dataPath(size, index int) string { return fmt.Sprintf("/sweep/data-%d-%d", size, index) }

func listPath(count int) string { return fmt.Sprint("/sweep/list-", count) }

func (t *thread) anyZnode(size int) string { return dataPath(size, t.random.Intn(znodesPerSize)) }

func (t *thread) createAndDelete(parent string, size int) {
	path := must(t.Create(parent+"/item-", payload[:size], zk.FlagEphemeral|zk.FlagSequence, openACL))
	must(0, t.Delete(path, -1))
}

// Sets a watch in several sessions, makes a change, and waits for all events.
func (t *thread) notify(watchers int, watch func(zooKeeperClient) <-chan zk.Event, change func()) {
	events := make([]<-chan zk.Event, watchers)
	together(watchers, func(n int) { events[n] = watch(t.watchers[n].(zooKeeperClient)) })
	change()
	for _, event := range events {
		must(0, (<-event).Err)
	}
}

func getOperation(size int) operation {
	return operation{fmt.Sprint("get ", size), size, 1, 0, func(t *thread) {
		read(t, t.anyZnode(size), false, payload[:size])
	}, 0, size}
}

func setOperation(size int) operation {
	return operation{fmt.Sprint("set ", size), size, 1, 0, func(t *thread) {
		t.set(t.anyZnode(size), payload[:size])
	}, size, 0}
}

func createOperation(size int) operation {
	return operation{fmt.Sprint("create and delete ", size), size, 2, 0, func(t *thread) {
		t.createAndDelete("/sweep/queue", size)
	}, size, 0}
}

func listOperation(count int) operation {
	return operation{fmt.Sprint("list ", count), 24 * count, 1, 0, func(t *thread) {
		check(t.list(listPath(count)) == count, "a list is incomplete")
	}, 0, 24 * count}
}

func multiOperation(length int) operation {
	return operation{fmt.Sprint("multi of ", length), 150 * length, 1, 0, func(t *thread) {
		requests := make([]any, length)
		for n := range requests {
			requests[n] = &zk.SetDataRequest{Path: t.anyZnode(len(small)), Data: small, Version: -1}
		}
		must(t.Multi(requests...))
	}, 150 * length, 0}
}

var syncOperation = operation{"sync", 100, 1, 0, func(t *thread) { must(t.Sync("/sweep")) }, 0, 0}

func dataWatchOperation(size, watchers int) operation {
	name := fmt.Sprintf("set %d watched by %d", size, watchers)
	return operation{name, watchers * max(size, watchBytesMin), watchers + 1, watchers, func(t *thread) {
		path := t.anyZnode(size)
		watch := func(c zooKeeperClient) <-chan zk.Event {
			_, _, event, err := c.GetW(path)
			return must(event, err)
		}
		t.notify(watchers, watch, func() { t.set(path, payload[:size]) })
	}, size, 0}
}

func childWatchOperation(watchers int) operation {
	name := fmt.Sprint("create and delete watched by ", watchers)
	return operation{name, watchers * watchBytesMin, watchers + 2, watchers, func(t *thread) {
		watch := func(c zooKeeperClient) <-chan zk.Event {
			_, _, event, err := c.ChildrenW("/sweep/group")
			return must(event, err)
		}
		t.notify(watchers, watch, func() { t.createAndDelete("/sweep/group", len(small)) })
	}, len(small), 0}
}

func fillForSweep(c zooKeeperClient) {
	for _, path := range []string{"/sweep", "/sweep/queue", "/sweep/group"} {
		c.create(path, nil)
	}
	for _, size := range dataSizes {
		for index := range znodesPerSize {
			c.create(dataPath(size, index), payload[:size])
		}
	}
	for _, count := range childCounts {
		requests := []any{&zk.CreateRequest{Path: listPath(count), Acl: openACL}}
		for child := range count {
			path := fmt.Sprintf("%s/entry-%014d", listPath(count), child)
			requests = append(requests, &zk.CreateRequest{Path: path, Acl: openACL})
		}
		must(c.Multi(requests...))
	}
}

// A tally holds what one thread has done in the measured period.
type tally struct {
	requests float64
	syncTime time.Duration
}

// An operation that crosses an end of the period counts in proportion, so that short periods are accurate even if
// operations are slow.
func (t *thread) repeat(operations []operation, from, until time.Time) (done tally) {
	for began := from.Add(-*leadIn); began.Before(until); {
		operation := pick(t.random, operations...)
		operation.run(t)
		ended := time.Now()
		if inside := min(ended.Sub(began), ended.Sub(from), until.Sub(began), until.Sub(from)); inside > 0 {
			done.requests += float64(operation.requests) * inside.Seconds() / ended.Sub(began).Seconds()
			if operation.name == syncOperation.name {
				done.syncTime += inside
			}
		}
		began = ended
	}
	return done
}

// Runs the workload of a seed. It prints an empty line when the lead-in ends. It then prints the requests per second,
// and the share of their time that the threads on the leader have spent in sync.
func sweep(seed int64) {
	w, servers := drawWorkload(seed), strings.Split(*addresses, ",")
	if *describes {
		must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{
			"name": w.String(), "has_tls": w.hasTLS, "delays": w.delays, "sessions": w.sessions,
			"writes_much": w.writesMuch(), "can_reach_read_limit": w.canReachReadLimit(),
		}))
		return
	}
	if seed == warmupSeed {
		c := connectZooKeeper(servers[0])
		fillForSweep(c.(zooKeeperClient))
		c.close()
	}

	watchers := 0
	for _, operation := range w.operations {
		watchers = max(watchers, operation.watchers)
	}
	serverOf := func(session int) int { return (w.firstServer + session) % len(servers) }
	clients := make([]client, w.sessions+watchers)
	together(len(clients), func(n int) { clients[n] = connectZooKeeper(servers[serverOf(n)]) })
	defer closeAll(clients)
	// Seeding takes time, so it must not be part of the run.
	threads := make([]thread, w.sessions*w.threads)
	for n := range threads {
		random := rand.New(rand.NewSource(seed<<20 + int64(n)))
		threads[n] = thread{clients[n%w.sessions].(zooKeeperClient), clients[w.sessions:], random}
	}

	time.AfterFunc(*leadIn+*length+drainTimeMax, func() { log.Fatal("a reply or a watch event has not arrived") })
	from, tallies := time.Now().Add(*leadIn), make([]tally, len(threads))
	together(len(threads)+1, func(n int) {
		if n < len(threads) {
			tallies[n] = threads[n].repeat(w.operations, from, from.Add(*length))
		} else {
			time.Sleep(time.Until(from))
			fmt.Println()
		}
	})

	requests, syncTime, threadsOnLeader := 0.0, time.Duration(0), 0
	for n, done := range tallies {
		requests += done.requests
		if serverOf(n%w.sessions) == leaderIndex {
			syncTime += done.syncTime
			threadsOnLeader++
		}
	}
	fmt.Println(requests/length.Seconds(), syncTime.Seconds()/length.Seconds()/float64(max(threadsOnLeader, 1)))
}
