package main

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
)

const (
	// This seed creates the znodes, and runs every kind of operation.
	warmupSeed = 0
	// Lower seeds have cloud delays, and neither watches nor TLS.
	firstExtendedSeed = 100
	bytesInFlightMax  = 16 << 20
	// A watch counts as at least this much data in flight, which limits the number of waiting watches.
	watchBytesMin = 10_000
	leaderIndex   = 2
	// zk-agent fills the next log segment with zeros at up to this amount per commit, so it falls behind a faster log.
	zeroFillBytesPerCommit = 64 << 10
	// Smaller writes cause snapshots by their number long before they have filled a few segments.
	largeWriteBytesMin = 3_000
	// This is BORROWED_BYTES_MAX in zk-agent.
	queuedReadBytesMax = 4 << 20
)

var (
	dataSizes         = []int{100, 3_000, 20_000, 150_000, 600_000}
	childCounts       = []int{10, 1_000, 10_000}
	commitLatenciesMs = []int{1, 2, 5, 10, 20, 50}
)

// A commit takes one round trip between servers and one disk write.
type delays struct {
	RoundTripUs int `json:"round_trip_us"`
	WriteUs     int `json:"write_us"`
}

type workload struct {
	operations        []operation
	sessions, threads int
	// The index of the first session's server. The other sessions use the following servers in turn.
	firstServer int
	hasTLS      bool
	// A second element replaces the first one during the run.
	delays []delays
}

func pick[T any](random *rand.Rand, values ...T) T { return values[random.Intn(len(values))] }

// Any change to the order or range of the draws gives the seeds other workloads.
func drawWorkload(seed int64) workload {
	w := workload{delays: []delays{{1000, 1000}}}
	if seed == warmupSeed {
		w.sessions, w.threads = 6, 8
		w.operations = []operation{
			getOperation(20_000), setOperation(3_000), createOperation(100), listOperation(1_000), multiOperation(3),
			syncOperation, dataWatchOperation(100, 3), childWatchOperation(3),
		}
		return w
	}

	random := rand.New(rand.NewSource(seed))
	for range 1 + random.Intn(3) {
		w.operations = append(w.operations, drawOperation(random))
	}
	w.sessions, w.threads, w.firstServer = pick(random, 1, 1, 3, 24), pick(random, 1, 8, 64), pick(random, 0, 0, leaderIndex)
	if seed >= firstExtendedSeed {
		if random.Intn(3) == 0 {
			w.operations[0] = drawWatchOperation(random)
		}
		w.hasTLS = random.Intn(4) == 0
		w.delays = drawDelays(random)
	}
	for _, operation := range w.operations {
		w.threads = max(1, min(w.threads, bytesInFlightMax/operation.bytes/w.sessions))
	}
	return w
}

func drawOperation(random *rand.Rand) operation {
	size, count, length := pick(random, dataSizes...), pick(random, childCounts...), pick(random, 3, 30, 300)
	get, set := getOperation(size), setOperation(size)
	return pick(random, get, get, set, set, createOperation(size), listOperation(count), multiOperation(length), syncOperation)
}

func drawWatchOperation(random *rand.Rand) operation {
	size, watchers := pick(random, dataSizes[:4]...), pick(random, 1, 5, 30)
	return pick(random, dataWatchOperation(size, watchers), childWatchOperation(watchers))
}

func drawDelays(random *rand.Rand) []delays {
	networkPercent := pick(random, 10, 50, 90)
	split := func(commitMs int) delays {
		roundTripUs := commitMs * 1000 * networkPercent / 100
		return delays{roundTripUs, commitMs*1000 - roundTripUs}
	}
	firstMs := pick(random, commitLatenciesMs...)
	if random.Intn(4) > 0 {
		return []delays{split(firstMs)}
	}
	isSimilar := func(ms int) bool { return max(ms, firstMs) < 4*min(ms, firstMs) }
	laterMs := pick(random, slices.DeleteFunc(slices.Clone(commitLatenciesMs), isSimilar)...)
	return []delays{split(firstMs), split(laterMs)}
}

// Returns whether the workload's rate depends on the state of zk-agent's log segments.
func (w workload) writesMuch() bool {
	written := 0
	for _, operation := range w.operations {
		if operation.writtenBytes >= largeWriteBytesMin {
			written += operation.writtenBytes
		}
	}
	return w.sessions*w.threads*written/len(w.operations) >= zeroFillBytesPerCommit
}

// Returns whether the limit on queued reads is the likely reason if zk-agent pauses the workload's connections.
// A read is queued only after a write or sync of its own session.
func (w workload) canReachReadLimit() bool {
	written, read, waitsForLeader := 0, 0, false
	for _, operation := range w.operations {
		written += operation.writtenBytes
		read += operation.readBytes
		waitsForLeader = waitsForLeader || operation.readBytes == 0
	}
	readsInFlight := w.sessions * w.threads * read / len(w.operations)
	return waitsForLeader && w.threads > 1 && read >= written && readsInFlight >= queuedReadBytesMax
}

func (w workload) String() string {
	place := "a follower"
	if w.sessions > 1 {
		place = "all servers"
	} else if w.firstServer == leaderIndex {
		place = "the leader"
	}
	if w.hasTLS {
		place += " with TLS"
	}
	var latencies, names []string
	for _, d := range w.delays {
		latencies = append(latencies, fmt.Sprintf("%g + %g ms", float64(d.RoundTripUs)/1000, float64(d.WriteUs)/1000))
	}
	for _, operation := range w.operations {
		names = append(names, operation.name)
	}
	return fmt.Sprintf("%d × %d on %s, %s: %s", w.sessions, w.threads, place, strings.Join(latencies, " then "), strings.Join(names, "; "))
}
