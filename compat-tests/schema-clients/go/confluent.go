package main

import (
	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

type confluent struct{}

// Schema has the customer written out, as the code that avrogen generates does.
func (*Order) Schema() avro.Schema {
	known := &avro.SchemaCache{}
	must(avro.ParseWithCache(file("customer.avsc"), "", known))
	return must(avro.ParseWithCache(file("order.avsc"), "", known))
}

func registry() schemaregistry.Client {
	return must(schemaregistry.NewClient(schemaregistry.NewConfig(work.Registry)))
}

func (confluent) encode(job job) (*kgo.Record, error) {
	common := *serde.NewSerializerConfig()
	common.AutoRegisterSchemas = job.How == "register"
	common.UseLatestVersion = job.How == "latest" || job.How == "header"
	var base *serde.BaseSerializer
	var serialize func(string, any) ([]kafka.Header, []byte, error)
	var value any = &job.Order
	switch job.Type {
	case "AVRO":
		own := must(avrov2.NewSerializer(registry(), serde.ValueSerde, &avrov2.SerializerConfig{SerializerConfig: common}))
		base, serialize = &own.BaseSerializer, own.SerializeWithHeaders
	case "JSON":
		config := &jsonschema.SerializerConfig{SerializerConfig: common, EnableValidation: true}
		own := must(jsonschema.NewSerializer(registry(), serde.ValueSerde, config))
		base, serialize = &own.BaseSerializer, own.SerializeWithHeaders
	default:
		config := &protobuf.SerializerConfig{SerializerConfig: common}
		own := must(protobuf.NewSerializer(registry(), serde.ValueSerde, config))
		base, serialize, value = &own.BaseSerializer, own.SerializeWithHeaders, toMessage(job)
	}
	if job.How == "header" {
		base.SchemaIDSerializer = serde.HeaderSchemaIDSerializer
	}
	headers, payload, err := serialize(job.Topic, value)
	record := &kgo.Record{Value: payload}
	for _, header := range headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: header.Key, Value: header.Value})
	}
	return record, err
}

func (confluent) decode(job job, record *kgo.Record) (order Order, err error) {
	var headers []kafka.Header
	for _, header := range record.Headers {
		headers = append(headers, kafka.Header{Key: header.Key, Value: header.Value})
	}
	switch job.Type {
	case "AVRO":
		own := must(avrov2.NewDeserializer(registry(), serde.ValueSerde, avrov2.NewDeserializerConfig()))
		err = own.DeserializeWithHeadersInto(job.Topic, headers, record.Value, &order)
	case "JSON":
		config := jsonschema.NewDeserializerConfig()
		config.EnableValidation = true
		own := must(jsonschema.NewDeserializer(registry(), serde.ValueSerde, config))
		err = own.DeserializeWithHeadersInto(job.Topic, headers, record.Value, &order)
	default:
		own := must(protobuf.NewDeserializer(registry(), serde.ValueSerde, protobuf.NewDeserializerConfig()))
		// The name is that of the message which the record points at in the registry's text.
		own.MessageFactory = func(_, name string) (any, error) {
			job.Message = name
			return dynamicpb.NewMessage(compiled(job)), nil
		}
		message, err := own.DeserializeWithHeaders(job.Topic, headers, record.Value)
		if err != nil {
			return order, err
		}
		return fromMessage(message.(proto.Message))
	}
	return order, err
}
