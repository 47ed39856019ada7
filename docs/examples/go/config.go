package main

import (
	"fmt"

	"github.com/samuel/go-zookeeper/zk"
)

// A configuration that follows its znode. Change it with zkctl while this runs.
//
//	go run . config localhost:2181
//	zkctl create -p /examples/go/config blue
func config(servers string, _ []string) error {
	const path = "/examples/go/config"
	conn := connect(servers, false)
	for {
		// A watch fires once. Setting it before the read means that no change is missed.
		_, _, changed, err := conn.ExistsW(path)
		if err != nil {
			return err
		}
		switch data, _, err := conn.Get(path); err {
		case nil:
			fmt.Printf("config: %s\n", data)
		case zk.ErrNoNode:
			fmt.Println("config is not set")
		default:
			return err
		}
		<-changed
	}
}
