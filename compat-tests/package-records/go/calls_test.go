package records

import (
	"encoding/json"
	"math"
	"os"
	"reflect"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	. "ottla/ottlatest"
)

const long int64 = 9007199254740993

var (
	binary = []byte{0, 255, 254, 10}
	seeded = Options{Seed: os.Getenv("SEED")}
)

func TestCallsKeepBytesTextEmptyFieldsAndTombstones(t *testing.T) {
	broker := Start(t, nil)
	for _, value := range []any{binary, string(binary), "é \"\n🙂", "", []byte{}, "123", nil, []byte(nil), (*int)(nil)} {
		broker.Produce(t, "plain", Message{Key: value, Value: value})
	}
	records := broker.Records(t, "plain", Query{})
	equal(t, values(t, records), []any{binary, binary, "é \"\n🙂", "", "", "123", nil, nil, nil})
	for _, record := range records {
		equal(t, record.Key, record.Value)
	}
	equal(t, [][]byte{records[3].Value.Bytes, records[6].Value.Bytes}, [][]byte{{}, nil})
	var number int
	must(t, records[5].Value.Decode(&number))
	equal(t, number, 123)
}

func TestCallsKeepHeadersThePartitionAndTheTime(t *testing.T) {
	broker := Options{Topics: "wide:3"}.Start(t, nil)
	headers := []Header{{Name: "a", Value: binary}, {Name: "none"}, {Name: "empty", Value: []byte{}}, {Name: "a", Value: []byte("é")}}
	equal(t, broker.Produce(t, "wide", Message{Headers: headers, Partition: Partition(2)}), Produced{Partition: 2})
	record := broker.Records(t, "wide", Query{})[0]
	equal(t, []any{record.Topic, record.Partition, record.Headers, record.Header("a")}, []any{"wide", int32(2), headers, "é"})
	equal(t, time.Since(record.Timestamp).Abs() < time.Hour, true)
}

func TestCallsRoundNoNumber(t *testing.T) {
	broker := Start(t, nil)
	value := map[string]any{"id": json.Number("9007199254740993"), "rate": json.Number("0.1234567890123456789012"), "tag": "<é>"}
	broker.Produce(t, "numbers", Message{Value: value})
	records := broker.Records(t, "numbers", Query{})
	equal(t, records[0].Value.Text(), `{"id":9007199254740993,"rate":0.1234567890123456789012,"tag":"<é>"}`)
	equal(t, values(t, records), []any{value})
	_, err := broker.TryProduce("numbers", Message{Value: math.NaN()})
	fails(t, err, "the value cannot be written as JSON")
}

func TestCallsUseTheTopicsSchema(t *testing.T) {
	type payment struct {
		ID     int64  `json:"id"`
		Amount string `json:"amount"`
	}
	broker := seeded.Start(t, nil)
	sent, got := payment{long, "12345678901234567890.10"}, payment{}
	broker.Produce(t, "payments", Message{Value: sent})
	broker.Produce(t, "payments", Message{Value: []byte{0, 0, 0, 0, 1, 255}})
	_, err := broker.TryProduce("payments", Message{Value: map[string]string{"id": "x"}})
	fails(t, err, "does not match schema 1")
	records := broker.Records(t, "payments", Query{})
	must(t, records[0].Value.Decode(&got))
	equal(t, []any{got, records[0].Value.Bytes[0]}, []any{sent, byte(0)})
	fails(t, records[1].Value.Decode(&got), "cannot be decoded: .")
	equal(t, []int{records[0].Key.SchemaID, records[0].Value.SchemaID}, []int{0, 1})
}

func TestCallsDoNotDecodePlainJSONInATopicWithASubject(t *testing.T) {
	broker := seeded.Start(t, nil)
	broker.Produce(t, "payments", Message{Value: []byte(`{"id":1}`)})
	value := broker.Records(t, "payments", Query{})[0].Value
	fails(t, value.Decode(new(any)), "it has no schema id")
	equal(t, []any{value.Text(), value.JSON == nil, value.SchemaID}, []any{`{"id":1}`, true, 0})
}

func TestCallsSetATimestamp(t *testing.T) {
	broker := Start(t, nil)
	at := time.Now().Add(-24 * time.Hour)
	broker.Produce(t, "events", Message{Timestamp: at})
	equal(t, broker.Records(t, "events", Query{})[0].Timestamp.UnixMilli(), at.UnixMilli())
}

func TestCallsFilterByKeyAndHeader(t *testing.T) {
	broker := Start(t, nil)
	key, traced, untraced := map[string]int64{"id": long}, []Header{{Name: "trace", Value: binary}}, []Header{{Name: "trace"}}
	broker.Produce(t, "filtered", Message{Key: "a", Value: "one", Headers: traced})
	broker.Produce(t, "filtered", Message{Key: key, Value: "two", Headers: untraced})
	broker.Produce(t, "filtered", Message{Key: key, Value: "three", Headers: traced})
	equal(t, values(t, broker.Records(t, "filtered", Query{Count: 1, Key: key, Headers: traced})), []any{"three"})
	equal(t, values(t, broker.Records(t, "filtered", Query{Key: "a"})), []any{"one"})
	equal(t, values(t, broker.Records(t, "filtered", Query{Headers: untraced})), []any{"two"})
}

func TestCallsExplainATimeoutAndNeverReturnATruncatedList(t *testing.T) {
	broker := seeded.Start(t, nil)
	broker.Produce(t, "invoice", Message{Value: "misplaced"})
	_, err := broker.TryRecords("invoices", Query{Count: 1, Timeout: time.Millisecond})
	fails(t, err, `(?s)^Expected 1 record in topic "invoices", but found 0 within 1 ms\.\n.*invoice\b`)
	_, err = broker.TryRecords("many", Query{FromBeginning: true})
	fails(t, err, "limited to 10000 records")
}

func TestCallsSeeOnlyTheRecordsOfTheirTest(t *testing.T) {
	broker := Start(t, nil)
	for _, own := range []string{"first", "second"} {
		t.Run(own, func(t *testing.T) {
			broker.ReportOnFailure(t)
			broker.Produce(t, "shared", Message{Value: own})
			t.Run("overlapping", func(t *testing.T) {
				broker.ReportOnFailure(t)
				t.Run("child", func(t *testing.T) { equal(t, len(broker.Records(t, "shared", Query{})), 0) })
			})
			equal(t, values(t, broker.Records(t, "shared", Query{})), []any{own})
			records, err := broker.TryRecords("shared", Query{})
			must(t, err)
			equal(t, values(t, records), []any{own})
			equal(t, broker.Records(t, "shared", Query{FromBeginning: true})[0].Value.Text(), "first")
		})
	}
}

func TestCallsLeaveOutTheSeedAlsoAfterAResetOrARestore(t *testing.T) {
	broker := seeded.Start(t, nil)
	must(t, broker.Snapshot("seeded"))
	for _, rewind := range []func() error{func() error { return nil }, broker.Reset, func() error { return broker.Restore("seeded") }} {
		must(t, rewind())
		broker.Produce(t, "seeded", Message{Value: "new"})
		equal(t, values(t, broker.Records(t, "seeded", Query{})), []any{"new"})
		equal(t, values(t, broker.Records(t, "seeded", Query{FromBeginning: true})), []any{"old", "new"})
		// The next rewind must replace this start, which is after "new".
		broker.ReportOnFailure(t)
	}
}

func TestCallsWorkOnACluster(t *testing.T) {
	cluster := seeded.StartCluster(t, 3, nil)
	var partitions []int32
	for partition := range int32(3) {
		cluster.Produce(t, "wide", Message{Partition: Partition(partition)})
	}
	for _, record := range cluster.Records(t, "wide", Query{Count: 3}) {
		partitions = append(partitions, record.Partition)
	}
	slices.Sort(partitions)
	equal(t, partitions, []int32{0, 1, 2})
	equal(t, len(cluster.Records(t, "seeded", Query{})), 0)
}

func TestCallsNeverReturnAnEarlierTestsRecordsIfANodeIsDown(t *testing.T) {
	cluster := StartCluster(t, 3, Settings{"default.replication.factor": "3"})
	cluster.Produce(t, "orders", Message{Value: "first"})
	must(t, cluster.Kill(3))
	cluster.ReportOnFailure(t)
	cluster.Produce(t, "orders", Message{Value: "second"})
	must(t, cluster.Restart(3))
	equal(t, values(t, cluster.Records(t, "orders", Query{})), []any{"second"})
}

func TestCallsLeaveOutTheSeedAfterALoginAndEarlierTestsAfterARestart(t *testing.T) {
	broker := seeded.Start(t, Settings{
		"listeners":                                           "SASL_PLAINTEXT://127.0.0.1:0",
		"inter.broker.listener.name":                          "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms":                             "PLAIN",
		"sasl.mechanism.inter.broker.protocol":                "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"ann\" password=\"a\" user_ann=\"a\";",
	})
	broker.Login("ann", "a")
	broker.Produce(t, "seeded", Message{Value: "new"})
	equal(t, values(t, broker.Records(t, "seeded", Query{})), []any{"new"})
	must(t, broker.Kill())
	broker.ReportOnFailure(t)
	must(t, broker.Restart())
	equal(t, len(broker.Records(t, "seeded", Query{})), 0)
}

func TestCallsProduceFromManyGoroutines(t *testing.T) {
	broker := Start(t, nil)
	var all sync.WaitGroup
	for range 200 {
		all.Go(func() {
			if _, err := broker.TryProduce("parallel", Message{}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	equal(t, len(broker.Records(t, "parallel", Query{})), 200)
}

func values(t *testing.T, records []Record) []any {
	t.Helper()
	all := make([]any, len(records))
	for at, record := range records {
		must(t, record.Value.Decode(&all[at]))
	}
	return all
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %#v, want %#v", got, want)
	}
}

func fails(t *testing.T, err error, pattern string) {
	t.Helper()
	if err == nil || !regexp.MustCompile(pattern).MatchString(err.Error()) {
		t.Fatalf("got the error %v, want %s", err, pattern)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
