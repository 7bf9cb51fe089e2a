package records

import (
	"os"
	"os/exec"
	"testing"

	"ottla/ottlatest"
)

func TestCheckout(t *testing.T) {
	broker := ottlatest.Options{Topics: "carts orders orders.dlq"}.Start(t, nil)
	service := exec.Command(os.Getenv("CHECKOUT"), broker.BootstrapServers)
	service.Stderr = os.Stderr
	input, err := service.StdinPipe()
	must(t, err)
	must(t, service.Start())
	defer input.Close()

	broker.Produce(t, "carts", ottlatest.Message{Key: "c1", Value: map[string]int64{"id": long, "cents": 1999}})
	order := broker.Records(t, "orders", ottlatest.Query{Count: 1})[0]
	var value struct {
		Cart  int64
		Total string
	}
	must(t, order.Value.Decode(&value))
	equal(t, []any{order.Key.Text(), value.Cart, value.Total}, []any{"c1", long, "19.99"})
	must(t, broker.Wait("checkout", ottlatest.Until{CaughtUp: true}))
	equal(t, len(broker.Records(t, "orders", ottlatest.Query{})), 1)
	equal(t, len(broker.Records(t, "orders.dlq", ottlatest.Query{})), 0)
}
