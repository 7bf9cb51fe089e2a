// Checks the records of short-lived clients, which share their partitions.

package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

type topicPartition struct {
	topic     string
	partition int32
}

func partitionsOf(topic string, count int) (partitions []topicPartition) {
	for index := range int32(count) {
		partitions = append(partitions, topicPartition{topic, index})
	}
	return partitions
}

// recordsFor returns one record for each partition. Their keys are unique if the name is.
func recordsFor(partitions []topicPartition, name string, size int) (records []*kgo.Record) {
	for _, p := range partitions {
		key := fmt.Appendf(nil, "%s/%s-%d", name, p.topic, p.partition)
		records = append(records, &kgo.Record{Topic: p.topic, Partition: p.partition, Key: key, Value: noise[:size]})
	}
	return records
}

type outcome int

const (
	acknowledged outcome = iota
	// The commit of the record's transaction returned an error, so the record may be visible or not.
	unknown
)

type entry struct {
	value   []byte
	outcome outcome
}

// A ledger has an entry for the key of each record that a read_committed consumer may still receive.
type ledger struct{ entries sync.Map }

func (l *ledger) expect(records []*kgo.Record, outcome outcome) {
	for _, record := range records {
		l.entries.Store(string(record.Key), entry{record.Value, outcome})
	}
}

func (l *ledger) produce(client *kgo.Client, records []*kgo.Record) {
	must("produce "+string(records[0].Key), client.ProduceSync(ctx, records...).FirstErr())
	l.expect(records, acknowledged)
}

// check appends a last record to each partition, and reads from the positions up to those records.
// It advances the positions, and leaves the ledger empty.
func (l *ledger) check(client *kgo.Client, partitions []topicPartition, positions map[topicPartition]int64) {
	l.produce(client, recordsFor(partitions, "last", 1))
	deadline, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for unfinished := len(partitions); unfinished > 0; {
		must(fmt.Sprintf("read %v to the end from %v", partitions, positions), deadline.Err())
		poll(deadline, client).EachRecord(func(record *kgo.Record) {
			p := topicPartition{record.Topic, record.Partition}
			// A member that rejoins its group reads the same offsets again.
			if record.Offset < positions[p] {
				return
			}
			positions[p] = record.Offset + 1
			found, isExpected := l.entries.LoadAndDelete(string(record.Key))
			if !isExpected || !bytes.Equal(record.Value, found.(entry).value) {
				log.Fatalf("record %s at offset %d is duplicated, aborted or corrupt", record.Key, record.Offset)
			}
			count("records", 1)
			if bytes.HasPrefix(record.Key, []byte("last/")) {
				unfinished--
			}
		})
	}
	for key, found := range l.entries.Range {
		if found.(entry).outcome == acknowledged {
			log.Fatalf("record %s was acknowledged and is lost", key)
		}
	}
	l.entries.Clear()
}
