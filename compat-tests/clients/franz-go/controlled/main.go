// Takes the steps that standard input names, side by side. See compat/suites/controls/programs.py.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	stepTimeout = 60 * time.Second
	pollTimeout = 100 * time.Millisecond
)

type step struct {
	ID                                                                int
	Step, Client, Bootstrap, Topic, Group, Protocol, Isolation, Which string
	ClientID                                                          string `json:"client_id"`
	TransactionalID                                                   string `json:"transactional_id"`
	TimeoutMs                                                         int    `json:"timeout_ms"`
	Idempotent, Retries                                               bool
	Partition, Partitions                                             int32
	Configs                                                           map[string]*string
	Records                                                           []struct {
		Topic      string
		Partition  int32
		Key, Value *string
		Timestamp  *int64
	}
}

type client struct {
	*kgo.Client
	// The step that made it.
	made   step
	lock   sync.Mutex
	events []string
}

var clients sync.Map

func main() {
	var output sync.Mutex
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var s step
		if err := json.Unmarshal(lines.Bytes(), &s); err != nil {
			panic(err)
		}
		go func() {
			result, err := take(s)
			answer := map[string]any{"id": s.ID, "result": result}
			if err != nil {
				answer["error"] = nameOf(err)
			}
			output.Lock()
			defer output.Unlock()
			if err := json.NewEncoder(os.Stdout).Encode(answer); err != nil {
				panic(err)
			}
		}()
	}
}

func nameOf(err error) string {
	if kafkas, ok := errors.AsType[*kerr.Error](err); ok {
		return kafkas.Message + ": " + err.Error()
	}
	return err.Error()
}

func take(s step) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	found, exists := clients.Load(s.Client)
	if !exists {
		return nil, open(ctx, s)
	}
	c := found.(*client)
	switch s.Step {
	case "create":
		_, err := kadm.NewClient(c.Client).CreateTopic(ctx, s.Partitions, -1, s.Configs, s.Topic)
		return nil, err
	case "topics", "offset", "committed":
		return c.look(ctx, s)
	case "send":
		return c.send(ctx, s)
	case "begin":
		return nil, c.BeginTransaction()
	case "commit":
		return nil, c.commit(ctx)
	case "abort":
		return nil, c.EndTransaction(ctx, kgo.TryAbort)
	case "poll":
		return c.poll(ctx)
	case "purge":
		c.PurgeTopicsFromClient(s.Topic)
		if c.made.Step != "producer" {
			c.AddConsumeTopics(s.Topic)
		}
		return nil, nil
	case "close":
		clients.Delete(s.Client)
		c.Close()
		return nil, nil
	}
	panic(s.Step)
}

func open(ctx context.Context, s step) (err error) {
	c := &client{made: s}
	options := common(s)
	switch s.Step {
	case "producer":
		options = append(options, producing(s)...)
	case "consumer":
		options = append(options, c.consuming(s)...)
	case "share_consumer":
		options = append(options, kgo.ShareGroup(s.Group), kgo.ConsumeTopics(s.Topic))
	}
	if c.Client, err = kgo.NewClient(options...); err != nil {
		return err
	}
	clients.Store(s.Client, c)
	if s.TransactionalID != "" {
		_, _, err = c.ProducerID(ctx)
	}
	return err
}

func common(s step) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(strings.Split(s.Bootstrap, ",")...), kgo.ClientID(s.ClientID), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.FetchMaxWait(pollTimeout),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.RequestRetries(600),
	}
}

func producing(s step) []kgo.Opt {
	// Records wait for the flush, so those of a step share a request. Topics are created as the other libraries do it.
	options := []kgo.Opt{kgo.ManualFlushing(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.AllowAutoTopicCreation()}
	options = append(options, kgo.ProducerBatchCompression(kgo.NoCompression()))
	if !s.Idempotent {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	if !s.Retries {
		options = append(options, kgo.RecordRetries(0))
	}
	if s.TransactionalID != "" {
		timeout := time.Duration(s.TimeoutMs) * time.Millisecond
		options = append(options, kgo.TransactionalID(s.TransactionalID), kgo.TransactionTimeout(timeout))
	}
	return options
}

func (c *client) consuming(s step) []kgo.Opt {
	options := []kgo.Opt{kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())}
	if s.Isolation == "read_committed" {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if s.Group == "" {
		partitions := map[string]map[int32]kgo.Offset{s.Topic: {s.Partition: kgo.NewOffset().AtStart()}}
		return append(options, kgo.ConsumePartitions(partitions))
	}
	if s.Protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	timeout := time.Duration(s.TimeoutMs) * time.Millisecond
	return append(options, kgo.ConsumerGroup(s.Group), kgo.ConsumeTopics(s.Topic), kgo.DisableAutoCommit(),
		kgo.Balancers(kgo.RangeBalancer()), kgo.SessionTimeout(timeout), kgo.RebalanceTimeout(timeout),
		kgo.HeartbeatInterval(100*time.Millisecond), kgo.OnPartitionsAssigned(c.noting("assigned")),
		kgo.OnPartitionsRevoked(c.noting("revoked")), kgo.OnPartitionsLost(c.noting("lost")))
}

func (c *client) noting(event string) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		c.lock.Lock()
		defer c.lock.Unlock()
		for _, partition := range topics[c.made.Topic] {
			c.events = append(c.events, fmt.Sprint(event, " ", partition))
		}
	}
}

// look asks with a new client, because kadm answers from the metadata that a client has cached.
func (c *client) look(ctx context.Context, s step) (any, error) {
	admin, err := kadm.NewOptClient(common(c.made)...)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	switch s.Step {
	case "topics":
		topics, err := admin.ListTopicsWithInternal(ctx)
		return append([]string{}, topics.Names()...), err
	case "committed":
		offsets, err := admin.FetchOffsets(ctx, s.Group)
		if offset, exists := offsets.Lookup(s.Topic, s.Partition); exists && offset.At >= 0 {
			return offset.At, offset.Err
		}
		return nil, err
	}
	list := map[string]func(context.Context, ...string) (kadm.ListedOffsets, error){
		"start": admin.ListStartOffsets, "stable": admin.ListCommittedOffsets, "end": admin.ListEndOffsets,
	}
	offsets, err := list[s.Which](ctx, s.Topic)
	if offset, exists := offsets.Lookup(s.Topic, s.Partition); exists {
		return offset.Offset, offset.Err
	}
	return nil, errors.Join(err, offsets.Error(), errors.New("the partition is not listed"))
}

func (c *client) send(ctx context.Context, s step) (any, error) {
	outcomes := make([]any, len(s.Records))
	var pending sync.WaitGroup
	for i, r := range s.Records {
		record := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: bytesOf(r.Key), Value: bytesOf(r.Value)}
		if r.Timestamp != nil {
			record.Timestamp = time.UnixMilli(*r.Timestamp)
		}
		pending.Add(1)
		c.Produce(ctx, record, func(record *kgo.Record, err error) {
			defer pending.Done()
			if outcomes[i] = record.Offset; err != nil {
				outcomes[i] = nameOf(err)
			}
		})
	}
	if err := c.Flush(ctx); err != nil {
		return nil, err
	}
	pending.Wait()
	return outcomes, nil
}

func (c *client) commit(ctx context.Context) error {
	switch c.made.Step {
	case "producer":
		return c.EndTransaction(ctx, kgo.TryCommit)
	case "share_consumer":
		c.MarkAcks(kgo.AckAccept)
		return c.FlushAcks(ctx)
	}
	return c.CommitUncommittedOffsets(ctx)
}

func (c *client) poll(ctx context.Context) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	fetches := c.PollFetches(ctx)
	records, failures := []any{}, []string{}
	for _, r := range fetches.Records() {
		records = append(records, []any{r.Partition, r.Offset, textOf(r.Key), textOf(r.Value), r.Timestamp.UnixMilli(), r.DeliveryCount()})
	}
	fetches.EachError(func(_ string, _ int32, err error) {
		if !errors.Is(err, context.DeadlineExceeded) {
			failures = append(failures, nameOf(err))
		}
	})
	c.lock.Lock()
	defer c.lock.Unlock()
	events := append([]string{}, c.events...)
	c.events = nil
	return map[string]any{"records": records, "events": events, "errors": failures}, nil
}

func bytesOf(text *string) []byte {
	if text == nil {
		return nil
	}
	return []byte(*text)
}

func textOf(bytes []byte) any {
	if bytes == nil {
		return nil
	}
	return string(bytes)
}
