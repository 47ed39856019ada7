// Command linearizable checks the history of one znode with Porcupine.
//
// Its argument is a file with one JSON operation per line. It prints Ok, Illegal, or Unknown if the search timed out.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	anyVersion    = -1
	searchTimeout = time.Minute
)

// A znode exists at first. Each creation gives it value 0 and version 0.
type znode struct {
	value, version int64
	deleted        bool
}

type operation struct {
	// Kind is "read", "written", "created", "deleted", or one of the errors "rejected" (BADVERSION), "missing" (NONODE)
	// and "exists" (NODEEXISTS). A request without a response is "unknown-write", "unknown-create" or "unknown-delete".
	Kind       string
	Start, End int64
	// Value is the value that was read or sent.
	Value int64
	// Expected is the version that a write required, and Version is the one in the response.
	Expected, Version int64
}

func step(state, input, _ any) (bool, any) {
	current := state.(znode)
	op := input.(operation)
	applies := !current.deleted && (op.Expected == anyVersion || op.Expected == current.version)
	next := znode{value: op.Value, version: current.version + 1}
	switch op.Kind {
	case "read":
		return current == znode{value: op.Value, version: op.Version}, current
	case "written":
		return applies && op.Version == next.version, next
	case "created":
		return current.deleted, znode{}
	case "deleted":
		return !current.deleted, znode{deleted: true}
	case "rejected":
		return !current.deleted && !applies, current
	case "missing":
		return current.deleted, current
	case "exists":
		return !current.deleted, current
	case "unknown-write":
		if applies {
			return true, next
		}
		return true, current
	case "unknown-create":
		if current.deleted {
			return true, znode{}
		}
		return true, current
	case "unknown-delete":
		return true, znode{deleted: true}
	}
	panic("unknown kind of operation: " + op.Kind)
}

func check(input io.Reader) (porcupine.CheckResult, error) {
	var history []porcupine.Operation
	decoder := json.NewDecoder(input)
	decoder.DisallowUnknownFields()
	for decoder.More() {
		var op operation
		if err := decoder.Decode(&op); err != nil {
			return porcupine.Unknown, err
		}
		if strings.HasPrefix(op.Kind, "unknown-") {
			// The write may take effect at any later time. If it never does, it is ordered last.
			op.End = math.MaxInt64
		}
		history = append(history, porcupine.Operation{Input: op, Call: op.Start, Return: op.End})
	}
	model := porcupine.Model{Init: func() any { return znode{} }, Step: step}
	return porcupine.CheckOperationsTimeout(model, history, searchTimeout), nil
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: linearizable HISTORY")
	}
	file, err := os.Open(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	result, err := check(file)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(result)
}
