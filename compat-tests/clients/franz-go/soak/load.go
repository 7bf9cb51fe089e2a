// The steady load. Each partition has one producer, and a record's content follows from its offset.
// A few counters per partition are therefore enough to check every record, however long the run is.

package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"math"
	"math/rand"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// After a stall, a producer sends at most this much of its backlog.
const backlogMax = 10 * time.Second

// Values are slices of these bytes.
var noise = func() []byte {
	noise := make([]byte, 1<<20)
	rand.New(rand.NewSource(1)).Read(noise)
	return noise
}()

// The fields are described in compat/suites/soak/forms.py.
type topic struct {
	Name                                            string
	Partitions, Producers, Consumers, Records, Size int
	IntervalMs                                      int `json:"interval_ms"`
	Window, Keys                                    int64
	Lags                                            bool
	Settings                                        map[string]string
}

type partition struct {
	topic                    *topic
	index                    int32
	salt                     int64
	sent, acknowledged, read atomic.Int64
}

func (p *partition) String() string { return fmt.Sprintf("%s-%d", p.topic.Name, p.index) }

func (p *partition) key(offset int64) []byte {
	if p.topic.Keys > 0 {
		offset %= p.topic.Keys
	}
	return binary.BigEndian.AppendUint64(nil, uint64(offset))
}

func (p *partition) value(offset int64) []byte {
	return noise[(p.salt+offset)%int64(len(noise)-p.topic.Size):][:p.topic.Size]
}

// check verifies the next record. Only records before the newest `retained` ones may have been skipped.
func (p *partition) check(record *kgo.Record, retained int64) {
	offset, expected, sent := record.Offset, p.read.Load(), p.sent.Load()
	switch {
	case offset < expected:
		log.Fatalf("%v: offset %d was delivered twice", p, offset)
	case offset > expected && offset > sent-retained:
		log.Fatalf("%v: offsets %d to %d of %d are lost", p, expected, offset-1, sent)
	case offset >= sent || !bytes.Equal(record.Key, p.key(offset)) || !bytes.Equal(record.Value, p.value(offset)):
		log.Fatalf("%v: offset %d has a duplicated, misplaced or corrupt record with key %x", p, offset, record.Key)
	}
	p.read.Store(offset + 1)
}

type producer struct {
	client     *kgo.Client
	partitions []*partition
	interval   time.Duration
	// The number of intervals for which records are still to be sent.
	remaining atomic.Int64
	sending   sync.Mutex
}

type load struct {
	topics       [][]*partition
	producers    []*producer
	consumers    []*kgo.Client
	consuming    sync.WaitGroup
	paused       atomic.Bool
	acknowledged atomic.Int64
}

func (l *load) start(topics []topic) {
	for _, topic := range topics {
		createTopic(topic.Name, topic.Partitions, topic.Settings)
		var partitions []*partition
		for index := range int32(topic.Partitions) {
			partitions = append(partitions, &partition{topic: &topic, index: index, salt: int64(rand.Int31())})
		}
		l.topics = append(l.topics, partitions)
		for _, own := range split(partitions, topic.Producers) {
			client := connect(fmt.Sprint("producer-", own[0]), kgo.StopProducerOnDataLossDetected())
			p := &producer{client: client, partitions: own, interval: time.Duration(topic.IntervalMs) * time.Millisecond}
			l.producers = append(l.producers, p)
			go l.produce(p)
		}
		l.startConsumers(partitions, math.MaxInt64)
	}
}

func split(partitions []*partition, count int) [][]*partition {
	shares := make([][]*partition, count)
	for index, p := range partitions {
		share := index * count / len(partitions)
		shares[share] = append(shares[share], p)
	}
	return shares
}

func (l *load) produce(p *producer) {
	due := time.Now().Add(time.Duration(rand.Int63n(int64(p.interval))))
	for turn := 0; ; due = due.Add(p.interval) {
		if oldest := time.Now().Add(-backlogMax); due.Before(oldest) {
			due = oldest
		}
		time.Sleep(time.Until(due))
		p.sending.Lock()
		if p.remaining.Add(-1) >= 0 {
			l.send(p.client, p.partitions[turn%len(p.partitions)])
			turn++
		}
		p.sending.Unlock()
	}
}

func (l *load) send(client *kgo.Client, p *partition) {
	// Retention keeps a window of records, so waiting here ensures that none is deleted before it is checked.
	for p.sent.Load()+int64(p.topic.Records)-p.read.Load() > p.topic.Window {
		time.Sleep(100 * time.Millisecond)
	}
	for range p.topic.Records {
		offset := p.sent.Add(1) - 1
		record := &kgo.Record{Topic: p.topic.Name, Partition: p.index, Key: p.key(offset), Value: p.value(offset)}
		client.Produce(ctx, record, func(record *kgo.Record, err error) {
			if err != nil {
				log.Fatalf("%v: cannot produce record %d: %v", p, offset, err)
			}
			count("records", 1)
			count("bytes", len(record.Key)+len(record.Value))
			p.acknowledged.Add(1)
			l.acknowledged.Add(1)
		})
	}
}

func (l *load) startConsumers(partitions []*partition, retained int64) {
	topic := partitions[0].topic
	if topic.Keys > 0 {
		retained = topic.Keys
	}
	for _, own := range split(partitions, topic.Consumers) {
		offsets := map[int32]kgo.Offset{}
		for _, p := range own {
			p.read.Store(0)
			offsets[p.index] = kgo.NewOffset().AtStart()
		}
		assignment := kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic.Name: offsets})
		client := connect(fmt.Sprint("consumer-", own[0]), assignment)
		l.consumers = append(l.consumers, client)
		l.consuming.Go(func() {
			for fetches := poll(ctx, client); !fetches.IsClientClosed(); fetches = poll(ctx, client) {
				fetches.EachRecord(func(record *kgo.Record) { partitions[record.Partition].check(record, retained) })
				for topic.Lags && l.paused.Load() {
					time.Sleep(100 * time.Millisecond)
				}
			}
		})
	}
}

func (l *load) stopConsumers() {
	together(len(l.consumers), func(index int) { l.consumers[index].Close() })
	l.consuming.Wait()
	l.consumers = nil
}

// write has the producers send as many records as are due in this time, however long that takes.
// It returns once they have begun.
func (l *load) write(duration time.Duration) {
	before := l.acknowledged.Load()
	for _, p := range l.producers {
		p.remaining.Store(int64(duration / p.interval))
	}
	retry("begin writing", func() error {
		if duration > 0 && l.acknowledged.Load() == before {
			return errors.New("no record is acknowledged")
		}
		return nil
	})
}

// drain waits until all records are sent, acknowledged and checked.
func (l *load) drain() {
	for _, producer := range l.producers {
		retry("check every record", func() error {
			isDone := producer.sending.TryLock()
			if isDone {
				isDone = producer.remaining.Load() <= 0
				producer.sending.Unlock()
			}
			for _, p := range producer.partitions {
				sent, acknowledged, read := p.sent.Load(), p.acknowledged.Load(), p.read.Load()
				if acknowledged != sent || read != sent {
					return fmt.Errorf("%v: %d records are sent, %d acknowledged and %d read", p, sent, acknowledged, read)
				}
			}
			if !isDone {
				return fmt.Errorf("the producer of %v is still sending", producer.partitions)
			}
			return nil
		})
	}
}

// reread checks with new consumers what retention and compaction have left. The load must be drained.
func (l *load) reread() {
	l.stopConsumers()
	electPreferredLeaders()
	for _, partitions := range l.topics {
		l.startConsumers(partitions, partitions[0].topic.Window)
	}
	l.drain()
}

func (l *load) delete() {
	l.stopConsumers()
	together(len(l.producers), func(index int) { l.producers[index].client.Close() })
	for _, partitions := range l.topics {
		deleteTopic(partitions[0].topic.Name)
	}
}
