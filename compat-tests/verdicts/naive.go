// The command line of the Go programs of `scripts/compat verdicts`. It is compiled together with one client's file.
package main

import (
	"context"
	"fmt"
	"os"
	"time"
)

var (
	bootstrap = os.Getenv("KAFKA_BOOTSTRAP_SERVERS")
	name      = os.Getenv("UNIQUE_NAME")
	hello     = []byte("hello")
	ctx       = context.Background()
	started   = time.Now()
)

func main() {
	if len(os.Args) > 1 {
		programs[os.Args[1]]()
		return
	}
	for program := range programs {
		fmt.Println(program)
	}
}

func expect(condition bool, failure any) {
	if !condition {
		fmt.Println("FAILED:", failure)
		os.Exit(1)
	}
}

func check(err error) {
	expect(err == nil, err)
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func received(value []byte) {
	expect(string(value) == string(hello), "received "+string(value))
	fmt.Println("first record after", time.Since(started).Milliseconds(), "ms")
}
