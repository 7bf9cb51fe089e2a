// The order service with kafka-go, which has no transactional producer.
package main

import (
	"context"
	"log"

	"github.com/segmentio/kafka-go"
)

func write() {
	// Unlike a Writer literal, this waits for acknowledgements by default.
	writer := kafka.NewWriter(kafka.WriterConfig{Brokers: brokers, Topic: "orders"})
	for _, messages := range batches(func(_ int, text []byte) kafka.Message { return kafka.Message{Key: text, Value: text} }) {
		must("write", writer.WriteMessages(context.Background(), messages...))
	}
	must("close the writer", writer.Close())
}

func consume(ctx context.Context, group string, process handler) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, GroupID: group, Topic: "orders"})
	for ctx.Err() == nil {
		// ReadMessage would commit first, and drop the message if the commit fails.
		message, err := reader.FetchMessage(ctx)
		if err == nil {
			process(int32(message.Partition), message.Offset, message.Value)
			err = reader.CommitMessages(ctx, message)
		}
		if err != nil {
			log.Printf("A fetch or commit failed: %v", err)
		}
	}
	must("close the reader", reader.Close())
}
