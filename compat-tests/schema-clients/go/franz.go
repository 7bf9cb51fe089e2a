package main

import (
	"encoding/json"
	"strings"

	"github.com/hamba/avro/v2"
	"github.com/jhump/protoreflect/desc/protoparse"
	"github.com/santhosh-tekuri/jsonschema/v5"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// pkg/sr has the REST client and the bytes before a payload. The codecs are the application's.
type franz struct{}

var prefix sr.ConfluentHeader

var languages = map[string]struct {
	kind              sr.SchemaType
	suffix, reference string
}{
	"AVRO":     {sr.TypeAvro, "avsc", "shop.Customer"},
	"JSON":     {sr.TypeJSON, "json", "customer.json"},
	"PROTOBUF": {sr.TypeProtobuf, "proto", "customer.proto"},
}

func (franz) encode(job job) (*kgo.Record, error) {
	client := must(sr.NewClient(sr.URLs(work.Registry)))
	found, err := schemaToWrite(client, job)
	if err != nil {
		return nil, err
	}
	var payload []byte
	var index []int
	switch job.Type {
	case "AVRO":
		payload = must(avro.Marshal(job.Order.Schema(), job.Order))
	case "JSON":
		payload = must(json.Marshal(job.Order))
	default:
		payload = must(proto.Marshal(toMessage(job)))
		for at := protoreflect.Descriptor(compiled(job)); at.Parent() != nil; at = at.Parent() {
			index = append([]int{at.Index()}, index...)
		}
	}
	if job.How == "header" {
		id, err := prefix.AppendEncodeGUID(nil, found.GUID, index)
		return &kgo.Record{Value: payload, Headers: []kgo.RecordHeader{{Key: "__value_schema_id", Value: id}}}, err
	}
	id, err := prefix.AppendEncode(nil, found.ID, index)
	return &kgo.Record{Value: append(id, payload...)}, err
}

func schemaToWrite(client *sr.Client, job job) (sr.SubjectSchema, error) {
	subject, language := job.Topic+"-value", languages[job.Type]
	find := map[string]func(string, sr.Schema) (sr.SubjectSchema, error){
		"register": func(subject string, s sr.Schema) (sr.SubjectSchema, error) {
			return client.CreateSchema(ctx, subject, s)
		},
		"lookup": func(subject string, s sr.Schema) (sr.SubjectSchema, error) {
			return client.LookupSchema(ctx, subject, s)
		},
	}[job.How]
	if find == nil {
		return client.SchemaByVersion(ctx, subject, -1)
	}
	name := "customer." + language.suffix
	customer, err := find(name, sr.Schema{Schema: file(name), Type: language.kind})
	if err != nil {
		return customer, err
	}
	references := []sr.SchemaReference{{Name: language.reference, Subject: name, Version: customer.Version}}
	return find(subject, sr.Schema{Schema: file("order." + language.suffix), Type: language.kind, References: references})
}

func (franz) decode(job job, record *kgo.Record) (order Order, err error) {
	client := must(sr.NewClient(sr.URLs(work.Registry)))
	framed := record.Value
	for _, header := range record.Headers {
		framed = append(append([]byte{}, header.Value...), framed...)
	}
	id, guid, payload, err := prefix.DecodeIDOrGUID(framed)
	if err != nil {
		return order, err
	}
	var found sr.SubjectSchema
	if guid == "" {
		found.Schema, err = client.SchemaByID(ctx, id)
	} else {
		found, err = client.SchemaByGUID(ctx, guid)
	}
	if err != nil {
		return order, err
	}
	referenced := map[string]string{}
	for _, reference := range found.References {
		if referenced[reference.Name], err = client.SchemaTextByVersion(ctx, reference.Subject, reference.Version); err != nil {
			return order, err
		}
	}
	decode := map[sr.SchemaType]func(string, map[string]string, []byte) (Order, error){
		sr.TypeAvro: fromAvro, sr.TypeJSON: fromJSON, sr.TypeProtobuf: fromProtobuf,
	}[found.Type]
	return decode(found.Schema.Schema, referenced, payload)
}

func fromAvro(text string, referenced map[string]string, payload []byte) (order Order, err error) {
	known := &avro.SchemaCache{}
	for _, each := range referenced {
		must(avro.ParseWithCache(each, "", known))
	}
	err = avro.Unmarshal(must(avro.ParseWithCache(text, "", known)), payload, &order)
	return order, err
}

func fromJSON(text string, referenced map[string]string, payload []byte) (order Order, err error) {
	compiler := jsonschema.NewCompiler()
	referenced["order.json"] = text
	for name, each := range referenced {
		if err := compiler.AddResource(name, strings.NewReader(each)); err != nil {
			return order, err
		}
	}
	var document any
	if err := json.Unmarshal(payload, &document); err != nil {
		return order, err
	}
	if err := must(compiler.Compile("order.json")).Validate(document); err != nil {
		return order, err
	}
	err = json.Unmarshal(payload, &order)
	return order, err
}

func fromProtobuf(text string, referenced map[string]string, payload []byte) (order Order, err error) {
	referenced["order.proto"] = text
	files, err := protoparse.Parser{Accessor: protoparse.FileContentsFromMap(referenced)}.ParseFiles("order.proto")
	if err != nil {
		return order, err
	}
	index, payload, err := prefix.DecodeIndex(payload, 0)
	if err != nil {
		return order, err
	}
	described := files[0].UnwrapFile().Messages().Get(index[0])
	for _, place := range index[1:] {
		described = described.Messages().Get(place)
	}
	message := dynamicpb.NewMessage(described)
	if err := proto.Unmarshal(payload, message); err != nil {
		return order, err
	}
	return fromMessage(message)
}
