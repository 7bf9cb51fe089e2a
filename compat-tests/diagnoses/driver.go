// Takes the steps that standard input names, with franz-go. See compat/suites/diagnoses/stage.py.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type settings map[string]string

type producer struct {
	client  *kgo.Client
	timeout time.Duration
}

type member struct {
	stop   context.CancelFunc
	closed chan struct{}

	mu         sync.Mutex
	partitions int
	records    []string
}

var (
	producers = map[string]producer{}
	members   = map[string]*member{}
)

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if result, err := step(words[0], words[1], words[2:]); err != nil {
			fmt.Println("error", strings.ReplaceAll(err.Error(), "\n", " "))
		} else {
			fmt.Println("ok", result)
		}
	}
}

func step(verb, name string, words []string) (string, error) {
	switch verb {
	case "producer":
		return "", newProducer(name, settingsOf(words))
	case "send":
		return "", producers[name].send(words[0], number(words[1]), number(words[2]))
	case "begin":
		return "", producers[name].client.BeginTransaction()
	case "commit":
		return "", producers[name].client.EndTransaction(context.Background(), kgo.TryCommit)
	case "consumer":
		return "", newMember(name, words[0], settingsOf(words[1:]))
	case "state":
		return members[name].state(), nil
	case "close":
		if m, isMember := members[name]; isMember {
			m.stop()
			<-m.closed
		} else {
			producers[name].client.Close()
		}
		delete(members, name)
		delete(producers, name)
		return "", nil
	}
	return "", fmt.Errorf("no such step: %s", verb)
}

func newProducer(name string, s settings) error {
	options := append(s.common(name), kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if acks, isSet := map[string]kgo.Acks{"0": kgo.NoAck(), "1": kgo.LeaderAck()}[s["acks"]]; isSet {
		options = append(options, kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite())
	}
	if s["enable.idempotence"] == "false" {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	if id := s["transactional.id"]; id != "" {
		options = append(options, kgo.TransactionalID(id))
	}
	client, err := kgo.NewClient(options...)
	producers[name] = producer{client, s.duration("timeout.ms")}
	return err
}

func (p producer) send(topic string, count, size int) error {
	ctx, cancel := context.WithTimeout(context.Background(), p.timeout)
	defer cancel()
	done := make(chan error, count)
	for n := range count {
		record := &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "key-%d", n), Value: make([]byte, size)}
		p.client.Produce(ctx, record, func(_ *kgo.Record, err error) { done <- err })
	}
	// Not ProduceSync: the library notices the deadline only between two retries.
	for range count {
		select {
		case err := <-done:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func newMember(name, topic string, s settings) error {
	ctx, stop := context.WithCancel(context.Background())
	m := &member{stop: stop, closed: make(chan struct{})}
	commits := s["enable.auto.commit"] != "false"
	count := func(sign int) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.partitions += sign * len(partitions[topic])
		}
	}
	revoked := func(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
		if commits {
			if err := client.CommitUncommittedOffsets(ctx); err != nil {
				fmt.Fprintln(os.Stderr, "commit:", err)
			}
		}
		count(-1)(ctx, client, partitions)
	}
	options := append(s.common(name), kgo.ConsumerGroup(s["group.id"]), kgo.ConsumeTopics(topic),
		kgo.FetchMaxWait(200*time.Millisecond),
		kgo.OnPartitionsAssigned(count(1)), kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(count(-1)))
	for setting, option := range map[string]kgo.Opt{
		"group.protocol=consumer":        kgo.ServerSideBalancer(),
		"auto.offset.reset=latest":       kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		"isolation.level=read_committed": kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		"enable.auto.commit=false":       kgo.DisableAutoCommit(),
	} {
		if key, value, _ := strings.Cut(setting, "="); s[key] == value {
			options = append(options, option)
		}
	}
	if interval := s.duration("heartbeat.interval.ms"); interval > 0 {
		options = append(options, kgo.HeartbeatInterval(interval))
	}
	if timeout := s.duration("session.timeout.ms"); timeout > 0 {
		options = append(options, kgo.SessionTimeout(timeout))
	}
	client, err := kgo.NewClient(options...)
	if err == nil {
		members[name] = m
		go m.consume(ctx, client, s["on.record"] == "seek")
	}
	return err
}

func (m *member) consume(ctx context.Context, client *kgo.Client, seeksBack bool) {
	defer close(m.closed)
	defer client.Close()
	for ctx.Err() == nil {
		for _, record := range client.PollFetches(ctx).Records() {
			m.mu.Lock()
			m.records = append(m.records, fmt.Sprintf("%d:%d", record.Partition, record.Offset))
			m.mu.Unlock()
			if seeksBack {
				time.Sleep(100 * time.Millisecond)
				back := kgo.EpochOffset{Epoch: -1, Offset: record.Offset}
				client.SetOffsets(map[string]map[int32]kgo.EpochOffset{record.Topic: {record.Partition: back}})
			}
		}
	}
}

func (m *member) state() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return fmt.Sprint(m.partitions, " ", strings.Join(m.records, " "))
}

func settingsOf(words []string) settings {
	s := settings{}
	for _, word := range words {
		key, value, _ := strings.Cut(word, "=")
		s[key] = value
	}
	return s
}

func (s settings) common(name string) []kgo.Opt {
	options := []kgo.Opt{kgo.ClientID(name), kgo.SeedBrokers(strings.Split(s["bootstrap.servers"], ",")...)}
	if s["security.protocol"] == "SSL" {
		options = append(options, kgo.DialTLSConfig(&tls.Config{}))
	}
	return options
}

func (s settings) duration(key string) time.Duration {
	return time.Duration(number(s[key])) * time.Millisecond
}

// number is 0 for a missing setting.
func number(word string) int {
	value, _ := strconv.Atoi(word)
	return value
}
