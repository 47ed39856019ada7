// writer SERVER PATH: the Go client. See main.py.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"github.com/samuel/go-zookeeper/zk"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func dial(network, server string, timeout time.Duration) (net.Conn, error) {
	own, err := tls.LoadX509KeyPair("go.pem", "go.pem")
	must(err)
	ca, err := os.ReadFile("ca.pem")
	must(err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{own}}
	config.RootCAs.AppendCertsFromPEM(ca)
	return tls.DialWithDialer(&net.Dialer{Timeout: timeout}, network, server, config)
}

func report(event zk.Event) {
	if event.State == zk.StateDisconnected {
		fmt.Println("disconnected")
	}
}

func main() {
	conn, _, err := zk.Connect(os.Args[1:2], 30*time.Second, zk.WithDialer(dial), zk.WithEventCallback(report))
	must(err)
	// This client has no chroot.
	path := "/go" + os.Args[2]
	_, err = conn.Create(path, nil, zk.FlagEphemeral, zk.AuthACL(zk.PermAll))
	must(err)
	for ; ; time.Sleep(50 * time.Millisecond) {
		if stat, err := conn.Set(path, make([]byte, 100), -1); err == nil {
			fmt.Println("wrote", stat.Version)
		} else {
			fmt.Println("failed", err)
		}
	}
}
