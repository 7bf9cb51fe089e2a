// What the Go order services share. ../count_orders.py describes the steps.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
)

const orders, batch, partitions = 50, 10, 3

// A handler may be called from several goroutines.
type handler func(partition int32, offset int64, order []byte)

var (
	brokers = strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	steps   = map[string]func(){"write": write, "glance": glance, "serve": serve}
)

func main() {
	for _, step := range os.Args[1:] {
		log.Print("step ", step)
		steps[step]()
	}
}

func glance() {
	ctx, stop := context.WithCancel(context.Background())
	var lock sync.Mutex
	seen := map[string]bool{}
	consume(ctx, "audit", func(_ int32, _ int64, order []byte) {
		lock.Lock()
		defer lock.Unlock()
		if seen[string(order)] = true; len(seen) == orders {
			stop()
		}
	})
}

func serve() {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, err := io.ReadAll(os.Stdin)
		must("read the input", err)
		stop()
	}()
	consume(ctx, "billing", func(partition int32, offset int64, order []byte) {
		fmt.Printf("processed %d %d %s\n", partition, offset, order)
	})
}

// batches returns the client's records for all orders.
func batches[Record any](record func(order int, text []byte) Record) (all [orders / batch][]Record) {
	for order := range orders {
		all[order/batch] = append(all[order/batch], record(order, []byte(strconv.Itoa(order))))
	}
	return all
}

func must(action string, err error) {
	if err != nil {
		log.Fatalf("Cannot %s: %v", action, err)
	}
}
