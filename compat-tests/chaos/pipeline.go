// A correct pipeline with franz-go. The argument is the group protocol: classic or consumer.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	records, partitions, batch = 50, 3, 10
	input, output, end         = "orders", "results", "end"
	deadline, pollTimeout      = 240 * time.Second, 300 * time.Millisecond
)

// values holds the values of each partition.
type values [partitions][]string

var ctx = context.Background()

func main() {
	log.SetFlags(log.Lmicroseconds | log.LUTC)
	time.AfterFunc(deadline, func() { log.Fatalf("The test did not finish in %v.", deadline) })
	producer := newClient(options())
	defer producer.Close()
	admin := kadm.NewClient(producer)
	log.Print("creating topics")
	for _, topic := range []string{input, output} {
		// The client retries after a lost response, and then finds its own topic.
		if _, err := admin.CreateTopic(ctx, partitions, -1, nil, topic); !errors.Is(err, kerr.TopicAlreadyExists) {
			must("create a topic", err)
		}
	}
	wanted := produce(producer)
	expect("processed", consume(admin), wanted)
	copyInTransactions()
	expect("copied", readOutput(producer), wanted)
}

func produce(producer *kgo.Client) (written values) {
	log.Print("producing")
	var pending []*kgo.Record
	for number := range records {
		record := &kgo.Record{Topic: input, Partition: int32(number % partitions), Value: []byte(strconv.Itoa(number))}
		written.add(record)
		if pending = append(pending, record); len(pending) == batch {
			must("produce", producer.ProduceSync(ctx, pending...).FirstErr())
			pending = nil
		}
	}
	return written
}

// consume processes at least once. It deduplicates by offset, so a record that was written twice still fails the test.
func consume(admin *kadm.Client) (found values) {
	log.Print("consuming")
	consumer := newClient(append(member("billing"), kgo.DisableAutoCommit()))
	defer consumer.Close()
	var next [partitions]int64
	for committed(admin, "billing") < records {
		for _, record := range poll(consumer) {
			if record.Offset >= next[record.Partition] {
				next[record.Partition] = record.Offset + 1
				found.add(record)
			}
		}
		if err := consumer.CommitUncommittedOffsets(ctx); err != nil {
			log.Printf("The commit failed, and polling continues: %v", err)
		}
	}
	return found
}

// committed returns the sum of a group's offsets. It asks the broker, because a commit that failed may have been stored.
func committed(admin *kadm.Client, group string) (sum int64) {
	offsets, err := admin.FetchOffsets(ctx, group)
	if err != nil {
		log.Printf("Cannot read the committed offsets yet: %v", err)
	}
	offsets.Each(func(offset kadm.OffsetResponse) { sum += max(offset.At, 0) })
	return sum
}

func copyInTransactions() {
	log.Print("copying in transactions")
	session, err := kgo.NewGroupTransactSession(append(member("copier"), kgo.TransactionalID("copier"))...)
	must("create a session", err)
	defer session.Close()
	for copied := 0; copied < records; {
		var copies []*kgo.Record
		for _, record := range poll(session.Client()) {
			copies = append(copies, &kgo.Record{Topic: output, Partition: record.Partition, Value: record.Value})
		}
		if len(copies) == 0 {
			continue
		}
		must("begin a transaction", session.Begin())
		produceErr := session.ProduceSync(ctx, copies...).FirstErr()
		// After an eviction, End aborts and rewinds. No error that it returns is retriable.
		isCommitted, err := session.End(ctx, produceErr == nil)
		must("end a transaction", err)
		if isCommitted {
			copied += len(copies)
		} else {
			log.Printf("The transaction was aborted (produce error: %v).", produceErr)
		}
	}
}

// readOutput returns the committed values. An end record is appended first, so that a trailing duplicate is read too.
func readOutput(producer *kgo.Client) (found values) {
	log.Print("reading the output")
	for partition := range int32(partitions) {
		must("produce", producer.ProduceSync(ctx, &kgo.Record{Topic: output, Partition: partition, Value: []byte(end)}).FirstErr())
	}
	consumer := newClient(append(options(), kgo.ConsumeTopics(output)))
	defer consumer.Close()
	for ended := 0; ended < partitions; {
		for _, record := range poll(consumer) {
			if string(record.Value) == end {
				ended++
			} else {
				found.add(record)
			}
		}
	}
	return found
}

// poll continues after a lost group session, which the client reports while it rejoins, and after retriable errors.
func poll(consumer *kgo.Client) []*kgo.Record {
	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	fetches := consumer.PollRecords(limited, batch)
	fetches.EachError(func(_ string, _ int32, err error) {
		var lost *kgo.ErrGroupSession
		if errors.As(err, &lost) || kerr.IsRetriable(err) {
			log.Printf("Polling continues after an error: %v", err)
		} else if !errors.Is(err, context.DeadlineExceeded) {
			must("poll", err)
		}
	})
	return fetches.Records()
}

func options() []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	}
}

func member(group string) []kgo.Opt {
	all := append(options(), kgo.ConsumerGroup(group), kgo.ConsumeTopics(input))
	if os.Args[1] == "consumer" {
		all = append(all, kgo.ServerSideBalancer())
	}
	return all
}

func newClient(all []kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(all...)
	must("create a client", err)
	return client
}

func (v *values) add(record *kgo.Record) {
	v[record.Partition] = append(v[record.Partition], string(record.Value))
}

func expect(what string, found, wanted values) {
	if !reflect.DeepEqual(found, wanted) {
		log.Fatalf("The %s records are %v instead of %v.", what, found, wanted)
	}
}

func must(action string, err error) {
	if err != nil {
		log.Fatalf("Cannot %s: %v", action, err)
	}
}
