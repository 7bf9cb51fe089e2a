// The service that the suite package-records tests from five languages. Its argument is the bootstrap servers.
//
// It turns each cart into an order, exactly once. A cart that it cannot read goes to orders.dlq. It ends with its input.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.ConsumerGroup("checkout"),
		kgo.ConsumeTopics("carts"),
		kgo.TransactionalID("checkout"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ProducerLinger(0),
	)
	must("create a session", err)
	for ctx := context.Background(); ; {
		fetches := session.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Printf("Polling continues after an error: %v", err) })
		if fetches.NumRecords() == 0 {
			continue
		}
		var results []*kgo.Record
		fetches.EachRecord(func(cart *kgo.Record) { results = append(results, checkout(cart)) })
		must("begin a transaction", session.Begin())
		produceErr := session.ProduceSync(ctx, results...).FirstErr()
		// After an eviction, End aborts and rewinds.
		_, err := session.End(ctx, produceErr == nil)
		must("end a transaction", err)
	}
}

func checkout(record *kgo.Record) *kgo.Record {
	var cart struct{ ID, Cents int64 }
	if json.Unmarshal(record.Value, &cart) != nil {
		return &kgo.Record{Topic: "orders.dlq", Key: record.Key, Value: record.Value}
	}
	order := fmt.Appendf(nil, `{"cart":%d,"total":"%d.%02d"}`, cart.ID, cart.Cents/100, cart.Cents%100)
	return &kgo.Record{Topic: "orders", Key: record.Key, Value: order}
}

func must(action string, err error) {
	if err != nil {
		log.Fatalf("Cannot %s: %v", action, err)
	}
}
