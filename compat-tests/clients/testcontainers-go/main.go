// Testcontainers' module starts the image that $IMAGE names; a group reads the $VALUE that was written.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
	"github.com/testcontainers/testcontainers-go/modules/redpanda"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	image, value := os.Getenv("IMAGE"), os.Getenv("VALUE")
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()

	var container testcontainers.Container
	var brokers []string
	switch os.Getenv("MODE") {
	case "redpanda":
		container, brokers = startRedpanda(ctx, image)
	case "redpanda-ui":
		container, brokers = startRedpanda(ctx, image, testcontainers.WithEnv(map[string]string{"OTTLA_UI": "1"}))
	default:
		container, brokers = startKafka(ctx, image)
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.AllowAutoTopicCreation(),
		kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("orders"), kgo.MetadataMinAge(100*time.Millisecond))
	must(err)
	must(client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
	fetches := client.PollFetches(ctx)
	must(fetches.Err())
	fetches.EachRecord(func(record *kgo.Record) { fmt.Println("read", string(record.Value)) })
	client.Close()
	must(testcontainers.TerminateContainer(container))
}

func startKafka(ctx context.Context, image string) (testcontainers.Container, []string) {
	container, err := kafka.Run(ctx, image, kafka.WithClusterID("test-cluster"))
	must(err)
	fmt.Println("started")
	brokers, err := container.Brokers(ctx)
	must(err)
	return container, brokers
}

func startRedpanda(ctx context.Context, image string, options ...testcontainers.ContainerCustomizer) (testcontainers.Container, []string) {
	container, err := redpanda.Run(ctx, image, append(options, redpanda.WithAutoCreateTopics())...)
	must(err)
	fmt.Println("started")
	registry, err := container.SchemaRegistryAddress(ctx)
	must(err)
	response, err := http.Get(registry + "/subjects")
	must(err)
	defer response.Body.Close()
	subjects, err := io.ReadAll(response.Body)
	must(err)
	fmt.Println("subjects", string(subjects))
	broker, err := container.KafkaSeedBroker(ctx)
	must(err)
	return container, []string{broker}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
