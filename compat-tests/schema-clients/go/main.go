// Writes and reads orders with Confluent's serializers or with franz-go's pkg/sr. compat/suites/schema_registry/languages.py
// has the protocol. The records travel by franz-go in both cases.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type Customer struct {
	Name string `json:"name" avro:"name"`
}

type Order struct {
	Item     string   `json:"item" avro:"item"`
	Count    int      `json:"count" avro:"count"`
	Customer Customer `json:"customer" avro:"customer"`
}

type job struct {
	Topic, Type, How, Message string
	Order                     Order
}

type codec interface {
	encode(job) (*kgo.Record, error)
	decode(job, *kgo.Record) (Order, error)
}

var work struct {
	Client, Action, Bootstrap, Registry, Schemas string
	Jobs                                         []job
}

var ctx = context.Background()

func main() {
	if err := json.NewDecoder(os.Stdin).Decode(&work); err != nil {
		log.Fatal(err)
	}
	client := map[string]codec{"confluent-go": confluent{}, "franz-go": franz{}}[work.Client]
	results := map[string]any{}
	for _, job := range work.Jobs {
		result, err := run(client, job)
		if err != nil {
			result = err.Error()
		}
		results[job.Topic] = result
	}
	fmt.Println(string(must(json.Marshal(results))))
}

func run(client codec, job job) (any, error) {
	if work.Action == "read" {
		kafka := must(kgo.NewClient(kgo.SeedBrokers(work.Bootstrap), kgo.ConsumeTopics(job.Topic)))
		defer kafka.Close()
		fetches := kafka.PollRecords(ctx, 1)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		return client.decode(job, fetches.Records()[0])
	}
	record, err := client.encode(job)
	if err != nil || work.Action == "encode" {
		return nil, err
	}
	kafka := must(kgo.NewClient(kgo.SeedBrokers(work.Bootstrap), kgo.AllowAutoTopicCreation()))
	defer kafka.Close()
	record.Topic = job.Topic
	return nil, kafka.ProduceSync(ctx, record).FirstErr()
}

func file(name string) string {
	return string(must(os.ReadFile(filepath.Join(work.Schemas, name))))
}

// compiled is the message as protoc described it, in place of generated code.
func compiled(job job) protoreflect.MessageDescriptor {
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal([]byte(file("descriptors")), &set); err != nil {
		log.Fatal(err)
	}
	found := must(must(protodesc.NewFiles(&set)).FindDescriptorByName(protoreflect.FullName(job.Message)))
	return found.(protoreflect.MessageDescriptor)
}

func toMessage(job job) proto.Message {
	message := dynamicpb.NewMessage(compiled(job))
	if err := protojson.Unmarshal(must(json.Marshal(job.Order)), message); err != nil {
		log.Fatal(err)
	}
	return message
}

func fromMessage(message proto.Message) (order Order, err error) {
	err = json.Unmarshal(must(protojson.Marshal(message)), &order)
	return order, err
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
