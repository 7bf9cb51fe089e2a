// Naive programs for Sarama. See compat/suites/verdicts for the rules.
package main

import "github.com/IBM/sarama"

var brokers = []string{bootstrap}

var programs = map[string]func(){
	"first-group": func() {
		config := sarama.NewConfig()
		config.Consumer.Offsets.Initial = sarama.OffsetOldest
		group := must(sarama.NewConsumerGroup(brokers, name, config))
		values := make(handler)
		go func() {
			for {
				check(group.Consume(ctx, []string{"orders"}, values))
			}
		}()
		received(<-values)
	},

	"first-transaction": func() {
		config := sarama.NewConfig()
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Producer.Return.Successes = true
		config.Producer.Transaction.ID = name
		config.Net.MaxOpenRequests = 1
		producer := must(sarama.NewSyncProducer(brokers, config))
		for range 2 {
			check(producer.BeginTxn())
			send(producer, "events")
			check(producer.CommitTxn())
		}
	},

	"produce-to-missing-topic": func() {
		send(must(sarama.NewSyncProducer(brokers, nil)), name)
	},

	"create-then-consume": func() {
		createTopic(1)
		must(must(sarama.NewConsumer(brokers, nil)).ConsumePartition(name, 0, sarama.OffsetNewest))
	},

	"create-with-three-replicas": func() {
		createTopic(3)
	},

	"add-partitions-then-describe": func() {
		admin := createTopic(1)
		check(admin.CreatePartitions(name, 3, nil, false))
		expect(len(must(admin.DescribeTopics([]string{name}))[0].Partitions) == 3, "partitions are missing")
	},
}

func createTopic(replicas int16) sarama.ClusterAdmin {
	admin := must(sarama.NewClusterAdmin(brokers, sarama.NewConfig()))
	check(admin.CreateTopic(name, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: replicas}, false))
	return admin
}

func send(producer sarama.SyncProducer, topic string) {
	_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.ByteEncoder(hello)})
	check(err)
}

type handler chan []byte

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (values handler) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		values <- message.Value
	}
	return nil
}
