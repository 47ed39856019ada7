package main

import (
	"fmt"

	"github.com/samuel/go-zookeeper/zk"
)

// A lock. Run it twice: the second process waits for the first.
//
//	go run . lock localhost:2181
func lock(servers string, _ []string) error {
	mutex := zk.NewLock(connect(servers, true), "/examples/go/lock", everyone)
	fmt.Println("waiting for the lock")
	if err := mutex.Lock(); err != nil {
		return err
	}
	fmt.Println("holding the lock; press Enter to release it")
	waitForEnter()
	if err := mutex.Unlock(); err != nil {
		return err
	}
	fmt.Println("released")
	return nil
}
