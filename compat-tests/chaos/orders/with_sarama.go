// The order service with Sarama.
package main

import (
	"context"
	"log"

	"github.com/IBM/sarama"
)

func init() {
	steps["transact"] = transact
}

func messagesFor(topic string) [orders / batch][]*sarama.ProducerMessage {
	return batches(func(order int, text []byte) *sarama.ProducerMessage {
		encoded := sarama.ByteEncoder(text)
		return &sarama.ProducerMessage{Topic: topic, Partition: int32(order % partitions), Key: encoded, Value: encoded}
	})
}

func write() {
	producer, err := sarama.NewSyncProducer(brokers, nil)
	must("create a producer", err)
	for _, messages := range messagesFor("orders") {
		must("write", producer.SendMessages(messages))
	}
	must("close the producer", producer.Close())
}

func transact() {
	config := sarama.NewConfig()
	config.Producer.Partitioner = sarama.NewManualPartitioner
	// Sarama rejects a transactional producer without these settings.
	config.Producer.Transaction.ID, config.Producer.Idempotent, config.Net.MaxOpenRequests = "copier", true, 1
	config.Producer.RequiredAcks, config.Producer.Return.Successes = sarama.WaitForAll, true
	producer, err := sarama.NewSyncProducer(brokers, config)
	must("create a producer", err)
	for next := 0; next < orders/batch; {
		must("begin a transaction", producer.BeginTxn())
		if err := commitBatch(producer, next); err != nil {
			log.Printf("Aborting the transaction: %v", err)
			must("abort", producer.AbortTxn())
		} else {
			next++
		}
	}
	must("close the producer", producer.Close())
}

func commitBatch(producer sarama.SyncProducer, index int) error {
	if err := producer.SendMessages(messagesFor("results")[index]); err != nil {
		return err
	}
	if err := producer.AddMessageToTxn(&sarama.ConsumerMessage{Topic: "orders", Offset: int64(index)}, "copier", nil); err != nil {
		return err
	}
	return producer.CommitTxn()
}

func consume(ctx context.Context, group string, process handler) {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	consumer, err := sarama.NewConsumerGroup(brokers, group, config)
	must("create a consumer", err)
	for ctx.Err() == nil {
		if err := consumer.Consume(ctx, []string{"orders"}, process); err != nil {
			log.Printf("The session failed: %v", err)
		}
	}
	if err := consumer.Close(); err != nil {
		log.Printf("Cannot leave the group: %v", err)
	}
}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (process handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		process(message.Partition, message.Offset, message.Value)
		session.MarkMessage(message, "")
	}
	return nil
}
