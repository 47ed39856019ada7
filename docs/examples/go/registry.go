package main

import (
	"fmt"
	"sort"
	"strings"

	"github.com/samuel/go-zookeeper/zk"
)

// A service registry. Each instance is an ephemeral znode, which is deleted when its session ends.
//
//	go run . registry localhost:2181 watch
//	go run . registry localhost:2181 register web1:8080
func registry(servers string, args []string) error {
	const path = "/examples/go/registry"
	conn := connect(servers, false)
	if err := ensurePath(conn, path); err != nil {
		return err
	}
	if len(args) == 2 && args[0] == "register" {
		// With the sequence number, a restarted instance does not collide with its old znode.
		if _, err := conn.Create(path+"/"+args[1]+"@", nil, zk.FlagEphemeral|zk.FlagSequence, everyone); err != nil {
			return err
		}
		fmt.Println("registered", args[1])
		select {}
	}
	for {
		names, _, changed, err := conn.ChildrenW(path)
		if err != nil {
			return err
		}
		sort.Strings(names)
		var addresses []string
		for _, name := range names {
			address, _, _ := strings.Cut(name, "@")
			if len(addresses) == 0 || addresses[len(addresses)-1] != address {
				addresses = append(addresses, address)
			}
		}
		fmt.Printf("instances: [%s]\n", strings.Join(addresses, ", "))
		<-changed
	}
}
