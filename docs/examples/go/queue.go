package main

import (
	"fmt"
	"sort"

	"github.com/samuel/go-zookeeper/zk"
)

const queuePath = "/examples/go/queue"

// A queue that workers share. Each job goes to one worker, and is lost if that worker dies.
//
//	go run . queue localhost:2181 work
//	go run . queue localhost:2181 put first second third
func queue(servers string, args []string) error {
	conn := connect(servers, false)
	if err := ensurePath(conn, queuePath); err != nil {
		return err
	}
	if len(args) == 0 || args[0] != "put" {
		return work(conn)
	}
	for _, job := range args[1:] {
		if _, err := conn.Create(queuePath+"/job-", []byte(job), zk.FlagSequence, everyone); err != nil {
			return err
		}
	}
	return nil
}

func work(conn *zk.Conn) error {
	fmt.Println("waiting for jobs")
	for {
		names, _, changed, err := conn.ChildrenW(queuePath)
		if err != nil {
			return err
		}
		sort.Strings(names)
		for _, name := range names {
			// The job belongs to the worker whose delete succeeds.
			job, _, err := conn.Get(queuePath + "/" + name)
			if err == nil {
				err = conn.Delete(queuePath+"/"+name, -1)
			}
			if err == nil {
				fmt.Printf("working on %s\n", job)
			} else if err != zk.ErrNoNode {
				return err
			}
		}
		<-changed
	}
}
