// Naive programs for franz-go. See compat/suites/verdicts for the rules.
package main

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

var programs = map[string]func(){
	"first-group": func() {
		fetches := connect(kgo.ConsumerGroup(name), kgo.ConsumeTopics("orders")).PollFetches(ctx)
		check(fetches.Err())
		received(fetches.Records()[0].Value)
	},

	"first-transaction": func() {
		client := connect(kgo.TransactionalID(name))
		for range 2 {
			check(client.BeginTransaction())
			check(produce(client, "events"))
			check(client.EndTransaction(ctx, kgo.TryCommit))
		}
	},

	"produce-to-missing-topic": func() {
		check(produce(connect(kgo.AllowAutoTopicCreation()), name))
	},

	"create-then-describe-settings": func() {
		check(must(createTopic().DescribeTopicConfigs(ctx, name))[0].Err)
	},

	"delete-then-list": func() {
		admin := createTopic()
		check(produce(connect(), name))
		must(admin.DeleteTopic(ctx, name))
		expect(!must(admin.ListTopics(ctx)).Has(name), "the deleted topic is still listed")
	},

	"acl-deny-then-produce": func() {
		admin, client := createTopic(), connect()
		check(produce(client, name))
		acl := kadm.NewACLs().Topics(name).ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:ANONYMOUS").Operations(kadm.OpWrite)
		check(must(admin.CreateACLs(ctx, acl))[0].Err)
		expect(errors.Is(produce(client, name), kerr.TopicAuthorizationFailed), "the write was not denied")
	},
}

func connect(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(bootstrap))...))
}

func createTopic() *kadm.Client {
	admin := kadm.NewClient(connect())
	must(admin.CreateTopic(ctx, 1, 1, nil, name))
	return admin
}

func produce(client *kgo.Client, topic string) error {
	return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: hello}).FirstErr()
}
