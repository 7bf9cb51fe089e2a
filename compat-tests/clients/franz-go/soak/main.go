// The clients of the soak suite (compat/suites/soak).
//
//	soak BOOTSTRAP                 reads a JSON command per line, and prints its totals as JSON when the command is done
//	soak BOOTSTRAP NAME TOPIC...   a client that waits to be killed
//
// The first failed check ends the program with a message on standard error. The end of its input ends it too.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// This deadline only ends a hang.
const timeout = 5 * time.Minute

var (
	ctx        = context.Background()
	admin      *kadm.Client
	totals     = map[string]int{"bytes": 0}
	totalsLock sync.Mutex
)

type command struct {
	Name       string
	Topics     []topic
	Count      int
	Partitions int
}

func main() {
	if len(os.Args) > 2 {
		waitToBeKilled(os.Args[2], os.Args[3:])
		return
	}
	admin = kadm.NewClient(connect("admin"))
	commands := make(chan command)
	go serve(commands)
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var next command
		must("read a command", input.Decode(&next))
		commands <- next
	}
}

func serve(commands <-chan command) {
	var steady load
	var visitors churn
	for next := range commands {
		switch next.Name {
		case "start":
			steady.start(next.Topics)
			visitors.start()
		case "write":
			steady.write(time.Duration(next.Count) * time.Second)
		case "pause-readers":
			steady.paused.Store(true)
		case "resume-readers":
			steady.paused.Store(false)
		case "drain":
			steady.drain()
		case "reread":
			steady.reread()
		case "delete":
			steady.delete()
			deleteTopic(sharedTopic)
		case "churn":
			visitors.write(next.Count, next.Partitions)
		case "check-churn":
			visitors.check()
		case "burst":
			burst(next.Count)
		case "totals":
		default:
			log.Fatalf("unknown command %q", next.Name)
		}
		totalsLock.Lock()
		must("print the totals", json.NewEncoder(os.Stdout).Encode(totals))
		totalsLock.Unlock()
	}
}

func count(what string, amount int) {
	totalsLock.Lock()
	defer totalsLock.Unlock()
	totals[what] += amount
}

func connect(name string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.ClientID(name),
		kgo.MetadataMinAge(500 * time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.UnknownTopicRetries(-1),
		// Otherwise a node that is killed before its first response is taken for a listener that needs TLS or SASL.
		kgo.AlwaysRetryEOF(),
	}, options...)...)
	must("create a client", err)
	count("clients", 1)
	return client
}

// poll returns the next records. The client recovers from errors, and the caller's checks decide whether it missed any.
func poll(ctx context.Context, client *kgo.Client) kgo.Fetches {
	fetches := client.PollFetches(ctx)
	if ctx.Err() == nil && !fetches.IsClientClosed() {
		fetches.EachError(func(topic string, partition int32, err error) {
			if _, isLoss := errors.AsType[*kgo.ErrDataLoss](err); isLoss {
				log.Fatalf("%s-%d lost records that were already read: %v", topic, partition, err)
			}
			log.Printf("retrying a fetch from %s-%d: %v", topic, partition, err)
		})
	}
	return fetches
}

func createTopic(name string, partitions int, settings map[string]string) {
	configs := map[string]*string{}
	for key, value := range settings {
		configs[key] = &value
	}
	retry("create "+name, func() error {
		_, err := admin.CreateTopic(ctx, int32(partitions), 3, configs, name)
		return except(err, kerr.TopicAlreadyExists)
	})
	count("topics", 1)
}

func deleteTopic(name string) {
	retry("delete "+name, func() error {
		_, err := admin.DeleteTopic(ctx, name)
		return except(err, kerr.UnknownTopicOrPartition)
	})
}

// electPreferredLeaders makes the restarted nodes serve their replicas again.
func electPreferredLeaders() {
	retry("elect the preferred leaders", func() error {
		topics, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
		for _, partitions := range topics {
			for _, partition := range partitions {
				err = cmp.Or(err, except(partition.Err, kerr.ElectionNotNeeded))
			}
		}
		return err
	})
}

// except ignores the error that shows that an earlier attempt has succeeded.
func except(err, ignored error) error {
	if errors.Is(err, ignored) {
		return nil
	}
	return err
}

func retry(what string, attempt func() error) {
	begin := time.Now()
	for err := attempt(); err != nil; err = attempt() {
		if time.Since(begin) > timeout {
			must(fmt.Sprintf("%s within %v", what, timeout), err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func must(what string, err error) {
	if err != nil {
		log.Fatalf("cannot %s: %v", what, err)
	}
}

func together(count int, work func(index int)) {
	var group sync.WaitGroup
	for index := range count {
		group.Go(func() { work(index) })
	}
	group.Wait()
}
