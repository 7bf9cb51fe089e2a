// The order service with franz-go. Its transactions are in ../pipeline.go.
package main

import (
	"context"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
)

func write() {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("orders"))
	must("create a producer", err)
	defer client.Close()
	for _, records := range batches(func(_ int, text []byte) *kgo.Record { return kgo.KeySliceRecord(text, text) }) {
		must("write", client.ProduceSync(context.Background(), records...).FirstErr())
	}
}

func consume(ctx context.Context, group string, process handler) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"))
	must("create a consumer", err)
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Printf("A poll failed: %v", err) })
		fetches.EachRecord(func(record *kgo.Record) { process(record.Partition, record.Offset, record.Value) })
	}
}
