// Tests that fail on purpose: see compat/failed_tests.py.
package failing

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/ottlatest"
)

var settings = ottlatest.Settings{"nonsense": "1"}

func TestPasses(t *testing.T) {
	broker := ottlatest.Start(t, settings)
	beRefused(t, broker.Controls, broker.BootstrapServers, "passes")
	if report := broker.Report(); !strings.Contains(report, "client-passes") {
		t.Fatal(report)
	}
}

func TestOwn(t *testing.T) {
	broker := ottlatest.Start(t, settings)
	beRefused(t, broker.Controls, broker.BootstrapServers, "own")
	t.Fatal("on purpose")
}

func TestStopped(t *testing.T) {
	broker := ottlatest.Start(t, settings)
	defer broker.Stop()
	beRefused(t, broker.Controls, broker.BootstrapServers, "stopped")
	t.Fatal("on purpose")
}

func TestCluster(t *testing.T) {
	cluster := ottlatest.StartCluster(t, 1, settings)
	beRefused(t, cluster.Controls, cluster.BootstrapServers, "cluster")
	t.Fatal("on purpose")
}

func TestShared(t *testing.T) {
	broker, err := ottlatest.New(settings)
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Stop()
	t.Run("earlier", func(t *testing.T) {
		client, err := kgo.NewClient(kgo.SeedBrokers(broker.BootstrapServers), kgo.ClientID("earlier-client"),
			kgo.AllowAutoTopicCreation())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	})
	t.Run("shared", func(t *testing.T) {
		broker.ReportOnFailure(t)
		beRefused(t, broker.Controls, broker.BootstrapServers, "shared")
		t.Fatal("on purpose")
	})
}

func beRefused(t *testing.T, controls *ottlatest.Controls, servers, name string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(servers), kgo.ClientID("client-"+name),
		kgo.AllowAutoTopicCreation(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	controls.Fault(t, ottlatest.FaultSpec{API: "Produce", Error: "TOPIC_AUTHORIZATION_FAILED"})
	if client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr() == nil {
		t.Fatal("the record was stored")
	}
}
