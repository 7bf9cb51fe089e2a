// The scenarios of compat-tests/scenarios.toml with sarama.
//
// Usage: scenarios BOOTSTRAP NAME…; prints `NAME ok` or `NAME fail REASON` for each.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
)

var (
	bootstrap string
	counter   atomic.Int64
	admin     sarama.ClusterAdmin
	scenarios = map[string]func(){}
)

// failed is what check panics with: a scenario ends at its first problem.
type failed string

func check(good bool, format string, args ...any) {
	if !good {
		where := ""
		for _, line := range strings.Split(string(debug.Stack()), "\n") {
			if strings.Contains(line, "/scenarios.go:") {
				where = strings.Fields(line[strings.LastIndex(line, "/")+1:])[0]
				break
			}
		}
		panic(failed(where + ": " + fmt.Sprintf(format, args...)))
	}
}

func same[T comparable](expected, got T) {
	check(expected == got, "expected %v, got %v", expected, got)
}

func must(err error) {
	check(err == nil, "%v", err)
}

func need[T any](value T, err error) T {
	must(err)
	return value
}

func fails(expected sarama.KError, got error) {
	check(errors.Is(got, expected), "expected %v, got %v", expected, got)
}

func name() string {
	return fmt.Sprintf("sarama-%d-%d", time.Now().UnixNano(), counter.Add(1))
}

func settings(changes ...func(*sarama.Config)) *sarama.Config {
	c := sarama.NewConfig()
	c.Version = sarama.MaxVersion
	c.Admin.Timeout = 25 * time.Second
	c.Producer.Return.Successes = true
	c.Producer.RequiredAcks = sarama.WaitForAll
	c.Producer.Partitioner = sarama.NewManualPartitioner
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	c.Consumer.Return.Errors = true
	c.Consumer.Group.Heartbeat.Interval = 300 * time.Millisecond
	c.Metadata.AllowAutoTopicCreation = false
	for _, change := range changes {
		change(c)
	}
	return c
}

func client(changes ...func(*sarama.Config)) sarama.Client {
	return need(sarama.NewClient([]string{bootstrap}, settings(changes...)))
}

func create(topic string, partitions int32, replicas int16, configs ...string) error {
	with := map[string]*string{}
	for i := 0; i < len(configs); i += 2 {
		with[configs[i]] = &configs[i+1]
	}
	return admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: partitions, ReplicationFactor: replicas, ConfigEntries: with}, false)
}

func topic(partitions int32, configs ...string) string {
	t := name()
	must(create(t, partitions, 1, configs...))
	return t
}

// produce sends messages to partition 0, at once, and waits for all: they have their offsets then.
func produce(t string, messages []*sarama.ProducerMessage, changes ...func(*sarama.Config)) error {
	p := need(sarama.NewSyncProducer([]string{bootstrap}, settings(changes...)))
	defer p.Close()
	for _, m := range messages {
		m.Topic = t
	}
	err := p.SendMessages(messages)
	var each sarama.ProducerErrors
	if errors.As(err, &each) {
		return each[0].Err
	}
	return err
}

func values(n int) []*sarama.ProducerMessage {
	messages := make([]*sarama.ProducerMessage, n)
	for i := range messages {
		messages[i] = &sarama.ProducerMessage{Value: sarama.StringEncoder(fmt.Sprint(i))}
	}
	return messages
}

func value(bytes []byte) []*sarama.ProducerMessage {
	return []*sarama.ProducerMessage{{Value: sarama.ByteEncoder(bytes)}}
}

// read returns records of partition 0 from an offset on.
func read(t string, from int64, count int, changes ...func(*sarama.Config)) []*sarama.ConsumerMessage {
	c := need(sarama.NewConsumer([]string{bootstrap}, settings(changes...)))
	defer c.Close()
	p := need(c.ConsumePartition(t, 0, from))
	defer p.AsyncClose()
	limit := time.After(15 * time.Second)
	var messages []*sarama.ConsumerMessage
	for len(messages) < count {
		select {
		case m := <-p.Messages():
			messages = append(messages, m)
		case err := <-p.Errors():
			check(false, "read %d of %d records: %v", len(messages), count, err)
		case <-limit:
			check(false, "read %d of %d records", len(messages), count)
		}
	}
	return messages
}

func readAll(t string, count int, changes ...func(*sarama.Config)) []*sarama.ConsumerMessage {
	return read(t, sarama.OffsetOldest, count, changes...)
}

func until(what string, condition func() bool) {
	deadline := time.Now().Add(25 * time.Second)
	for !condition() {
		check(time.Now().Before(deadline), "waited in vain: %s", what)
		time.Sleep(5 * time.Millisecond)
	}
}

// member is a group consumer that reads until it is closed.
type member struct {
	group       sarama.ConsumerGroup
	mu          sync.Mutex
	assigned    map[int32]bool
	assignments int
	seen        []*sarama.ConsumerMessage
	err         error
	cancel      context.CancelFunc
	done        chan struct{}
}

func (m *member) Setup(sarama.ConsumerGroupSession) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.assignments++
	return nil
}

func (m *member) Cleanup(sarama.ConsumerGroupSession) error {
	return nil
}

// ConsumeClaim lasts as long as the partition is assigned; a cooperative rebalance begins and ends single ones.
func (m *member) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	assign := func(has bool) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if has {
			m.assigned[claim.Partition()] = true
		} else {
			delete(m.assigned, claim.Partition())
		}
	}
	assign(true)
	defer assign(false)
	for message := range claim.Messages() {
		m.mu.Lock()
		m.seen = append(m.seen, message)
		m.mu.Unlock()
	}
	return nil
}

func join(topics []string, group string, changes ...func(*sarama.Config)) *member {
	m := &member{assigned: map[int32]bool{}, done: make(chan struct{})}
	m.group = need(sarama.NewConsumerGroup([]string{bootstrap}, group, settings(changes...)))
	ctx, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	go func() {
		defer close(m.done)
		for ctx.Err() == nil {
			if err := m.group.Consume(ctx, topics, m); err != nil {
				m.mu.Lock()
				m.err = err
				m.mu.Unlock()
				return
			}
		}
	}()
	go func() {
		for err := range m.group.Errors() {
			m.mu.Lock()
			m.err = err
			m.mu.Unlock()
		}
	}()
	return m
}

func (m *member) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.assigned)
}

func (m *member) has() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []int
	for p := range m.assigned {
		all = append(all, int(p))
	}
	slices.Sort(all)
	return fmt.Sprint(all)
}

func (m *member) records() []*sarama.ConsumerMessage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.seen)
}

func (m *member) failure() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

func (m *member) close() {
	m.cancel()
	<-m.done
	m.group.Close()
}

func run(scenario func()) (answer string) {
	defer func() {
		if r := recover(); r != nil {
			answer = "fail " + strings.ReplaceAll(fmt.Sprint(r), "\n", " ")
		}
	}()
	scenario()
	return "ok"
}

func main() {
	bootstrap = os.Args[1]
	admin = need(sarama.NewClusterAdmin([]string{bootstrap}, settings()))
	register()
	for _, wanted := range os.Args[2:] {
		scenario, known := scenarios[wanted]
		answer := "fail not implemented"
		if known {
			answer = run(scenario)
		}
		fmt.Println(wanted, answer)
	}
	os.Exit(0)
}
