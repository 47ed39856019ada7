// Does what applications do, through the usual Go client of ZooKeeper or of etcd, and checks each result.
//
// For each job it prints the name, the operations a second, their median and 99th percentile in µs, and the cores that
// this process has used. With -seed, it runs one random workload instead; see sweep.go.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"log"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A server that stops answering must not block the benchmark forever.
const runTimeMax = time.Hour

var (
	isEtcd       = flag.Bool("etcd", false, "the servers are etcd's")
	isNull       = flag.Bool("null", false, "the servers keep no state, so no znodes are created")
	linearizable = flag.Bool("linearizable", false, "plain reads use etcd's default, which is linearizable")
	addresses    = flag.String("servers", "", "HOST:PORT,...; a lone client uses the first")
	length       = flag.Duration("time", 2*time.Second, "time for each job")
	only         = flag.String("only", "", "a regular expression for the names of the jobs")
	certificates = flag.String("tls", "", "a folder with ca.pem, and with a certificate and its key in host.pem")
	serviceCount = flag.Int("services", 1000, "services that watch each other")
	sweepSeed    = flag.Int64("seed", -1, "run the workload of this seed; the last server must be the leader")
	leadIn       = flag.Duration("lead-in", 0, "time for which the seed's workload runs before it is measured")
	describes    = flag.Bool("describe", false, "only print the seed's workload and conditions as JSON")
	logBytes     = flag.Int("write-log", 0, "only add this many bytes to the servers' logs")
)

// One session.
type client interface {
	// Returns false if the path exists.
	create(path string, data []byte) bool
	// A current read sees every write that was acknowledged before it.
	get(path string, isCurrent bool) []byte
	set(path string, data []byte)
	// Writes in one step with a check that the guard is unchanged.
	guardedSet(guard, path string, data []byte)
	list(path string) int
	locked(path string, work func())
	// Adds a child that ends with the session, and watches the group until it has this size.
	join(group, name string, size int)
	close()
}

func check(isTrue bool, failure any) {
	if !isTrue {
		log.Fatal(failure)
	}
}

func must[T any](value T, err error) T {
	check(err == nil, err)
	return value
}

// Returns nil for plain connections.
func tlsConfig() *tls.Config {
	if *certificates == "" {
		return nil
	}
	roots, own := x509.NewCertPool(), *certificates+"/host.pem"
	roots.AppendCertsFromPEM(must(os.ReadFile(*certificates + "/ca.pem")))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(own, own))}}
}

// Opens sessions at all servers in turn.
func connect(count int) []client {
	servers, clients := strings.Split(*addresses, ","), make([]client, count)
	for n := range clients {
		if *isEtcd {
			clients[n] = connectEtcd(servers[n%len(servers)])
		} else {
			clients[n] = connectZooKeeper(servers[n%len(servers)])
		}
	}
	return clients
}

func closeAll(clients []client) {
	together(len(clients), func(n int) { clients[n].close() })
}

func together(workers int, work func(worker int)) {
	var all sync.WaitGroup
	for worker := range workers {
		all.Go(func() { work(worker) })
	}
	all.Wait()
}

func isWanted(name string) bool {
	return must(regexp.MatchString(*only, name))
}

func processorSeconds() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}

// Each worker repeats the work until the time is over: at least once, and at most countMax times.
func measure(name string, workers, countMax int, work func(worker int)) {
	if !isWanted(name) {
		return
	}
	// Otherwise the heap that earlier workloads left would decide how many new pages this one touches.
	runtime.GC()
	times, began, usedBefore := make([][]time.Duration, workers), time.Now(), processorSeconds()
	together(workers, func(worker int) {
		for count := 0; count == 0 || count < countMax && time.Since(began) < *length; count++ {
			start := time.Now()
			work(worker)
			times[worker] = append(times[worker], time.Since(start))
		}
	})
	seconds, used, all := time.Since(began).Seconds(), processorSeconds()-usedBefore, slices.Concat(times...)
	slices.Sort(all)
	median, slow := all[len(all)/2].Microseconds(), all[len(all)*99/100].Microseconds()
	fmt.Printf("%s\t%.1f\t%d\t%d\t%.2f\n", name, float64(len(all))/seconds, median, slow, used/seconds)
}

func main() {
	flag.Parse()
	time.AfterFunc(runTimeMax, func() { log.Fatal("the workloads did not finish within ", runTimeMax) })
	if *sweepSeed >= 0 {
		sweep(*sweepSeed)
		return
	}
	lone := connect(1)[0]
	defer lone.close()
	if *logBytes > 0 {
		writeLog(lone, *logBytes)
		return
	}
	if !*isNull {
		fill(lone)
	}
	oneSession(lone)
	manySessions()
	largeValues(lone)
	concurrentReads(lone)
	services(lone)
}
