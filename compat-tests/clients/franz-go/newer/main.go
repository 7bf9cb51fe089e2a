// Reads with the protocol of KIP-848, and in a share group, from a broker that may be too old for them.
//
// Usage: newer BOOTSTRAP TOPIC KIND…; prints `KIND record`, `KIND nothing` or `KIND ERROR` for `consumer` and `share`.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func first(opts ...kgo.Opt) string {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(os.Args[1]), kgo.ConsumeTopics(os.Args[2]))...)
	if err != nil {
		return err.Error()
	}
	limit, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for {
		fetches := cl.PollFetches(limit)
		switch err := fetches.Err(); {
		case errors.Is(err, context.DeadlineExceeded):
			return "nothing"
		case err != nil:
			return err.Error()
		case !fetches.Empty():
			return "record"
		}
	}
}

func main() {
	for _, kind := range os.Args[3:] {
		if kind == "share" {
			fmt.Println(kind, first(kgo.ShareGroup("franz-share")))
		} else {
			fmt.Println(kind, first(kgo.ConsumerGroup("franz-consumer"), kgo.ServerSideBalancer()))
		}
	}
}
