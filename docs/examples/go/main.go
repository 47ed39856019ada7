// Five recipes in one program: go run . RECIPE SERVERS [ARGUMENT...]
package main

import (
	"bufio"
	"log"
	"os"
	"strings"
	"time"

	"github.com/samuel/go-zookeeper/zk"
)

var everyone = zk.WorldACL(zk.PermAll)

var recipes = map[string]func(servers string, args []string) error{
	"lock": lock, "election": election, "queue": queue, "config": config, "registry": registry,
}

func main() {
	if len(os.Args) < 3 || recipes[os.Args[1]] == nil {
		log.Fatal("usage: lock|election|queue|config|registry SERVERS [ARGUMENT...]")
	}
	if err := recipes[os.Args[1]](os.Args[2], os.Args[3:]); err != nil {
		log.Fatal(err)
	}
}

// connect returns a connected client. The process exits when the session expires.
//
// A process that holds something exclusive exits earlier, when the connection is lost: it could not
// learn that its session has expired and that another process has taken over.
func connect(servers string, exclusive bool) *zk.Conn {
	conn, events, err := zk.Connect(strings.Split(servers, ","), 15*time.Second, zk.WithLogInfo(false))
	if err != nil {
		log.Fatal(err)
	}
	for (<-events).State != zk.StateHasSession {
	}
	go func() {
		for event := range events {
			if event.State == zk.StateExpired || exclusive && event.State == zk.StateDisconnected {
				log.Fatal("lost the connection")
			}
		}
	}()
	return conn
}

// ensurePath creates a znode and its parents, unless they exist.
func ensurePath(conn *zk.Conn, path string) error {
	parent := ""
	for _, name := range strings.Split(path, "/")[1:] {
		parent += "/" + name
		if _, err := conn.Create(parent, nil, 0, everyone); err != nil && err != zk.ErrNodeExists {
			return err
		}
	}
	return nil
}

func waitForEnter() {
	bufio.NewScanner(os.Stdin).Scan()
}
