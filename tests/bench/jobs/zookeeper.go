package main

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"time"

	"github.com/go-zookeeper/zk"
)

type zooKeeperClient struct{ *zk.Conn }

var openACL = zk.WorldACL(zk.PermAll)

func dial(network, address string, timeout time.Duration) (net.Conn, error) {
	if config := tlsConfig(); config != nil {
		// The timeout is too short for the first handshake of a JVM.
		return tls.Dial(network, address, config)
	}
	return net.DialTimeout(network, address, timeout)
}

func connectZooKeeper(address string) client {
	quiet := zk.WithLogger(log.New(io.Discard, "", 0))
	conn, _, err := zk.Connect([]string{address}, 40*time.Second, quiet, zk.WithDialer(dial))
	must(must(conn, err).Sync("/"))
	return zooKeeperClient{conn}
}

func (c zooKeeperClient) create(path string, data []byte) bool {
	_, err := c.Create(path, data, 0, openACL)
	check(err == nil || err == zk.ErrNodeExists, err)
	return err == nil
}

func (c zooKeeperClient) get(path string, isCurrent bool) []byte {
	if isCurrent {
		must(c.Sync(path))
	}
	data, _, err := c.Get(path)
	return must(data, err)
}

func (c zooKeeperClient) set(path string, data []byte) { must(c.Set(path, data, -1)) }

func (c zooKeeperClient) guardedSet(guard, path string, data []byte) {
	must(c.Multi(&zk.CheckVersionRequest{Path: guard}, &zk.SetDataRequest{Path: path, Data: data, Version: -1}))
}

func (c zooKeeperClient) list(path string) int {
	names, _, err := c.Children(path)
	return len(must(names, err))
}

func (c zooKeeperClient) locked(path string, work func()) {
	lock := zk.NewLock(c.Conn, path, openACL)
	must(0, lock.Lock())
	work()
	must(0, lock.Unlock())
}

func (c zooKeeperClient) join(group, name string, size int) {
	must(c.Create(group+"/"+name, small, zk.FlagEphemeral, openACL))
	for {
		names, _, changed, err := c.ChildrenW(group)
		if len(must(names, err)) == size {
			return
		}
		must(0, (<-changed).Err)
	}
}

func (c zooKeeperClient) close() { c.Close() }
