package main

import (
	"errors"
	"fmt"

	"github.com/samuel/go-zookeeper/zk"
)

// Leader election: the leader is the holder of a lock. Run it with several names, and kill the
// leader: the next candidate takes over.
//
//	go run . election localhost:2181 ann
func election(servers string, args []string) error {
	if len(args) != 1 {
		return errors.New("usage: election SERVERS NAME")
	}
	name := args[0]
	leadership := zk.NewLock(connect(servers, true), "/examples/go/election", everyone)
	fmt.Println(name, "is a candidate")
	if err := leadership.Lock(); err != nil {
		return err
	}
	fmt.Println(name, "leads; press Enter to resign")
	waitForEnter()
	if err := leadership.Unlock(); err != nil {
		return err
	}
	fmt.Println(name, "has resigned")
	return nil
}
