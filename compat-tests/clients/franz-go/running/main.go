// The producers and listeners of an application that keeps running. See compat/suites/resets.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type step struct {
	ID                                                     int
	Step, Client, Bootstrap, Topic, Group, Protocol, Start string
	TransactionalID                                        string `json:"transactional_id"`
	HeartbeatMs                                            int    `json:"heartbeat_ms"`
	Values                                                 []string
}

type client struct {
	*kgo.Client
	isTransactional bool
	lock            sync.Mutex
	received        []string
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
				answer["error"] = err.Error()
			}
			output.Lock()
			defer output.Unlock()
			if err := json.NewEncoder(os.Stdout).Encode(answer); err != nil {
				panic(err)
			}
		}()
	}
}

func take(s step) (any, error) {
	found, exists := clients.Load(s.Client)
	if !exists {
		return nil, open(s)
	}
	c := found.(*client)
	switch s.Step {
	case "send":
		return nil, c.send(s)
	case "received":
		c.lock.Lock()
		defer c.lock.Unlock()
		return append([]string{}, c.received...), nil
	default:
		go c.Close()
		return nil, nil
	}
}

func open(s step) error {
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(s.Bootstrap, ",")...), kgo.AllowAutoTopicCreation()}
	if s.TransactionalID != "" {
		options = append(options, kgo.TransactionalID(s.TransactionalID))
	}
	if s.Step == "listener" {
		start := kgo.NewOffset().AtStart()
		if s.Start == "latest" {
			start = kgo.NewOffset().AtEnd()
		}
		options = append(options, kgo.ConsumerGroup(s.Group), kgo.ConsumeTopics(s.Topic), kgo.ConsumeResetOffset(start),
			kgo.HeartbeatInterval(time.Duration(s.HeartbeatMs)*time.Millisecond))
		if s.Protocol == "consumer" {
			options = append(options, kgo.ServerSideBalancer())
		}
	}
	made, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	c := &client{Client: made, isTransactional: s.TransactionalID != ""}
	clients.Store(s.Client, c)
	if s.Step == "listener" {
		go c.listen()
	}
	return nil
}

func (c *client) send(s step) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if c.isTransactional {
		if err := c.BeginTransaction(); err != nil {
			return err
		}
	}
	var records []*kgo.Record
	for _, value := range s.Values {
		records = append(records, &kgo.Record{Topic: s.Topic, Key: []byte(value), Value: []byte(value)})
	}
	if err := c.ProduceSync(ctx, records...).FirstErr(); err != nil || !c.isTransactional {
		return err
	}
	return c.EndTransaction(ctx, kgo.TryCommit)
}

// The errors of a poll only inform: the client goes on by itself.
func (c *client) listen() {
	for {
		fetches := c.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		c.lock.Lock()
		fetches.EachRecord(func(record *kgo.Record) { c.received = append(c.received, string(record.Value)) })
		c.lock.Unlock()
	}
}
