// Short-lived topics, groups, producers and connections. No name is used twice, so state that is never removed adds up.

package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// This topic outlives its clients, so only expiry removes their producer state and offsets.
	sharedTopic      = "shared"
	sharedPartitions = 3
	burstRecordBytes = 900_000
)

var names atomic.Int64

func unique(prefix string) string { return fmt.Sprint(prefix, "-", names.Add(1)) }

type churn struct {
	topic      string
	partitions []topicPartition
	positions  map[topicPartition]int64
	ledger     ledger
	round      int
}

func (c *churn) start() {
	createTopic(sharedTopic, sharedPartitions, map[string]string{"internal.segment.bytes": "16384"})
	c.positions = map[topicPartition]int64{}
}

// write creates a topic, and runs this many idempotent producers, transactional producers and groups.
func (c *churn) write(clients, partitions int) {
	c.round++
	c.topic = unique("churn")
	createTopic(c.topic, partitions, nil)
	c.partitions = append(partitionsOf(c.topic, partitions), partitionsOf(sharedTopic, sharedPartitions)...)
	together(clients, func(index int) {
		name := unique("visitor")
		client := connect(name, member(name, index, c.topic, sharedTopic)...)
		defer client.Close()
		c.ledger.produce(client, recordsFor(c.partitions, name, 100))
		consumeAndCommit(client)
		count("groups", 1)
		c.transact(name)
	})
	// One open transaction is aborted by its timeout, and the other by a successor.
	together(2, func(index int) {
		name := unique("killed")
		retry("start "+name, func() error { return startAndKill(name, c.topic, sharedTopic) })
		count("killed clients", 1)
		if index == 1 {
			c.transact(name)
		}
	})
}

// member returns the options of a group member. Odd numbers use the consumer protocol, and even ones the classic one.
func member(group string, number int, topics ...string) []kgo.Opt {
	options := []kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.DisableAutoCommit(), kgo.FetchMaxWait(time.Second),
	}
	if number%2 == 1 {
		options = append(options, kgo.ServerSideBalancer())
	}
	return options
}

func consumeAndCommit(client *kgo.Client) {
	for poll(ctx, client).NumRecords() == 0 {
	}
	retry("commit offsets", func() error { return client.CommitUncommittedOffsets(ctx) })
}

// transact aborts one transaction and commits another. After an error it starts over, as an application would.
func (c *churn) transact(id string) {
	retry("complete the transactions of "+id, func() error {
		client := connect(id, kgo.TransactionalID(id))
		defer client.Close()
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			records := recordsFor(c.partitions, unique(id), 100)
			if err := begin(client, records); err != nil {
				log.Printf("retrying a transaction of %s: %v", id, err)
				return err
			}
			if end == kgo.TryCommit {
				c.ledger.expect(records, unknown)
			}
			if err := client.EndTransaction(ctx, end); err != nil {
				log.Printf("retrying a transaction of %s, which did not end: %v", id, err)
				return err
			}
			if end == kgo.TryCommit {
				c.ledger.expect(records, acknowledged)
			}
			count("transactions", 1)
		}
		return nil
	})
}

func begin(client *kgo.Client, records []*kgo.Record) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

func startAndKill(name string, topics ...string) error {
	child := exec.Command(os.Args[0], append([]string{os.Args[1], name}, topics...)...)
	child.Stderr = os.Stderr
	_, inputErr := child.StdinPipe()
	output, outputErr := child.StdoutPipe()
	must("start a client", errors.Join(inputErr, outputErr, child.Start()))
	defer child.Wait()
	defer child.Process.Kill()
	_, err := bufio.NewReader(output).ReadString('\n')
	return err
}

// waitToBeKilled prints a line once it has a group membership, fetch sessions and an open transaction.
func waitToBeKilled(name string, topics []string) {
	go func() {
		// The process id gives a second attempt its own group, in which it does not wait for the dead member.
		consumeAndCommit(connect(name, member(fmt.Sprint(name, "-", os.Getpid()), os.Getpid(), topics...)...))
		client := connect(name, kgo.TransactionalID(name), kgo.TransactionTimeout(5*time.Second))
		must("open a transaction", begin(client, recordsFor(partitionsOf(sharedTopic, sharedPartitions), name, 100)))
		fmt.Println("ready")
	}()
	io.Copy(io.Discard, os.Stdin)
}

// check verifies the records of the last write, and deletes them.
func (c *churn) check() {
	name := unique("checker")
	options := append(member(name, c.round, c.topic, sharedTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	client := connect(name, options...)
	c.ledger.check(client, c.partitions, c.positions)
	client.Close()
	count("groups", 1)
	deleteTopic(c.topic)
	var checked kadm.Offsets
	for p, position := range c.positions {
		if p.topic == sharedTopic {
			checked.AddOffset(p.topic, p.partition, position, -1)
		} else {
			delete(c.positions, p)
		}
	}
	retry("delete the checked records", func() error {
		responses, err := admin.DeleteRecords(ctx, checked)
		return errors.Join(err, responses.Error())
	})
}

// burst connects this many producers, which then each send a large record at the same moment.
func burst(producers int) {
	var ledger ledger
	topic := unique("burst")
	// A follower fetches only one such record per partition at a time, so a large burst needs more partitions.
	burstPartitions := 3 + producers/10
	createTopic(topic, burstPartitions, nil)
	partitions, clients := partitionsOf(topic, burstPartitions), make([]*kgo.Client, producers)
	for index := range clients {
		clients[index] = connect(unique(topic))
	}
	for _, size := range []int{1, burstRecordBytes} {
		together(producers, func(index int) {
			ledger.produce(clients[index], recordsFor(partitions[index%burstPartitions:][:1], unique(topic), size))
		})
	}
	reader := connect(topic, kgo.ConsumeTopics(topic))
	ledger.check(reader, partitions, map[topicPartition]int64{})
	reader.Close()
	together(producers, func(index int) { clients[index].Close() })
	deleteTopic(topic)
	count("bursts", 1)
}
