// Naive programs for kafka-go. See compat/suites/verdicts for the rules.
package main

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/segmentio/kafka-go"
)

var programs = map[string]func(){
	"first-group": func() {
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{bootstrap}, GroupID: name, Topic: "orders"})
		received(must(reader.ReadMessage(ctx)).Value)
	},

	"first-group-offsets": func() {
		client := kafka.Client{Addr: kafka.TCP(bootstrap)}
		request := kafka.OffsetFetchRequest{GroupID: name, Topics: map[string][]int{"orders": {0}}}
		check(must(client.OffsetFetch(ctx, &request)).Error)
	},

	// The client's README recommends three attempts, for these two errors.
	"produce-to-missing-topic": func() {
		writer := kafka.Writer{Addr: kafka.TCP(bootstrap), Topic: name, AllowAutoTopicCreation: true}
		var err error
		for range 3 {
			err = writer.WriteMessages(ctx, kafka.Message{Value: hello})
			if !errors.Is(err, kafka.LeaderNotAvailable) && !errors.Is(err, context.DeadlineExceeded) {
				break
			}
			time.Sleep(250 * time.Millisecond)
		}
		check(err)
	},

	// A service starts, and the first record is written once it has joined its group.
	"subscribe-to-missing-topic": func() {
		joined := make(chan struct{})
		signal := sync.OnceFunc(func() { close(joined) })
		logger := kafka.LoggerFunc(func(format string, _ ...any) {
			if strings.HasPrefix(format, "subscribed to topics") {
				signal()
			}
		})
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{bootstrap}, GroupID: name, Topic: name, Logger: logger})
		<-joined
		writer := kafka.Writer{Addr: kafka.TCP(bootstrap), Topic: name, AllowAutoTopicCreation: true, RequiredAcks: kafka.RequireAll}
		// This writer stands for another service. It retries, so that only the reader decides the verdict.
		for writer.WriteMessages(ctx, kafka.Message{Value: hello}) != nil {
			time.Sleep(250 * time.Millisecond)
		}
		// A reader that was assigned no partitions waits forever.
		deadline, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		received(must(reader.ReadMessage(deadline)).Value)
	},

	"dial-leader-of-missing-topic": func() {
		conn := must(kafka.DialLeader(ctx, "tcp", bootstrap, name, 0))
		must(conn.WriteMessages(kafka.Message{Value: hello}))
	},

	"partitions-of-missing-topic": func() {
		conn := must(kafka.Dial("tcp", bootstrap))
		expect(len(must(conn.ReadPartitions(name))) > 0, "the topic has no partitions")
	},

	"create-then-produce": func() {
		conn := must(kafka.Dial("tcp", bootstrap))
		check(conn.CreateTopics(kafka.TopicConfig{Topic: name, NumPartitions: 1, ReplicationFactor: 1}))
		writer := kafka.Writer{Addr: kafka.TCP(bootstrap), Topic: name}
		check(writer.WriteMessages(ctx, kafka.Message{Value: hello}))
	},

	// This API has no retries. The program adds them only for the first use of the coordinator.
	"consecutive-transactions": func() {
		client := kafka.Client{Addr: kafka.TCP(bootstrap)}
		request := kafka.InitProducerIDRequest{TransactionalID: name, TransactionTimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1}
		response, err := client.InitProducerID(ctx, &request)
		for err != nil || response.Error != nil {
			time.Sleep(250 * time.Millisecond)
			response, err = client.InitProducerID(ctx, &request)
		}
		id, epoch := response.Producer.ProducerID, response.Producer.ProducerEpoch
		topics := map[string][]kafka.AddPartitionToTxn{"events": {{Partition: 0}}}
		add := kafka.AddPartitionsToTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Topics: topics}
		end := kafka.EndTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Committed: true}
		for range 20 {
			check(must(client.AddPartitionsToTxn(ctx, &add)).Topics["events"][0].Error)
			check(must(client.EndTxn(ctx, &end)).Error)
		}
	},
}
