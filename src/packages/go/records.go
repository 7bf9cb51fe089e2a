package ottlatest

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

// Message is a record for Produce.
type Message struct {
	// A []byte is written as it is, and a string as UTF-8. Anything else is marshalled as JSON, and encoded with the
	// schema of the subject TOPIC-key or TOPIC-value if that exists. A nil Value is a tombstone.
	Key, Value any
	Headers    []Header
	// Partition is by default chosen by the key. See the function Partition.
	Partition *int32
	// Timestamp is by default the broker's time.
	Timestamp time.Time
}

// Header is a header of a record. A nil Value is null.
type Header struct {
	Name  string
	Value []byte
}

// Produced is the position of a record that Produce has written.
type Produced struct {
	Partition int32
	Offset    int64
}

// Query says which records Records returns. The zero value returns, at once, all that were written during the test.
type Query struct {
	// Count is how many matching records to wait for. More are returned if they are there.
	Count int
	// Key, which is encoded as in a Message, and all Headers must match.
	Key     any
	Headers []Header
	// FromBeginning includes the records of earlier tests, of the seed and of a restored snapshot.
	FromBeginning bool
	// Timeout is 30 seconds by default, and at most 10 minutes.
	Timeout time.Duration
}

// Record is a committed record of a topic.
type Record struct {
	Topic      string
	Partition  int32
	Offset     int64
	Timestamp  time.Time
	Key, Value Data
	Headers    []Header
}

// Data is a key or a value.
type Data struct {
	// Bytes is nil for a tombstone or a missing key.
	Bytes []byte
	// JSON is set if the bytes are a JSON object or array, or if a registered schema has decoded them. If the
	// topic has a subject, only the latter counts.
	JSON json.RawMessage
	// SchemaID is the id of the registered schema that the bytes were written with, or 0.
	SchemaID int

	decodeError string
}

// Produce writes a record, and creates a missing topic where a producer would. If it cannot, the test fails with the
// reason.
func (c *Controls) Produce(t testing.TB, topic string, message Message) Produced {
	t.Helper()
	produced, err := c.TryProduce(topic, message)
	if err != nil {
		t.Fatal(err)
	}
	return produced
}

// TryProduce is Produce for code outside a test, or for a write that may be rejected.
func (c *Controls) TryProduce(topic string, message Message) (produced Produced, err error) {
	body := fields{"topic": topic, "partition": message.Partition, "create": true, "retry": true}
	body["headers"] = headerPairs(message.Headers)
	if !message.Timestamp.IsZero() {
		body["timestamp"] = message.Timestamp.UnixMilli()
	}
	if err = errors.Join(body.setData("key", message.Key), body.setData("value", message.Value)); err == nil {
		c.producing.Lock()
		defer c.producing.Unlock()
		err = c.call("POST", "produce", body, &produced)
	}
	return produced, err
}

// Records returns a topic's committed records, oldest first. After the timeout, the test fails with what was found
// instead.
//
// The result omits records from before the last reset, and from before this test or its parent called ReportOnFailure.
func (c *Controls) Records(t testing.TB, topic string, query Query) []Record {
	t.Helper()
	records, err := c.records(topic, query, c.starts.of(t.Name()))
	if err != nil {
		t.Fatal(err)
	}
	return records
}

// TryRecords is Records for code outside a test, or for a wait that may time out.
func (c *Controls) TryRecords(topic string, query Query) ([]Record, error) {
	return c.records(topic, query, c.starts.of(""))
}

// Header returns the last header with this name as text. It is empty if there is none.
func (r Record) Header(name string) (text string) {
	for _, header := range r.Headers {
		if header.Name == name {
			text = string(header.Value)
		}
	}
	return text
}

// Text returns the bytes as a string.
func (d Data) Text() string { return string(d.Bytes) }

// String returns the JSON if there is any, or else the text. Other bytes are quoted.
func (d Data) String() string {
	switch {
	case d.Bytes == nil:
		return "<nil>"
	case d.JSON != nil:
		return string(d.JSON)
	case utf8.Valid(d.Bytes):
		return d.Text()
	}
	return fmt.Sprintf("%q", d.Bytes)
}

// Decode stores the decoded data in target, as json.Unmarshal does. In an interface, a number becomes a json.Number,
// plain text a string, and other bytes a []byte. It fails for bytes without a schema id, if the registry has the
// subject TOPIC-key or TOPIC-value for them.
func (d Data) Decode(target any) error {
	content := d.JSON
	switch {
	case d.decodeError != "":
		return fmt.Errorf("the bytes cannot be decoded: %s", d.decodeError)
	case d.Bytes == nil:
		content = []byte("null")
	case content == nil:
		return d.decodePlain(target)
	}
	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.UseNumber()
	return decoder.Decode(target)
}

func (d Data) decodePlain(target any) error {
	switch target := target.(type) {
	case *string:
		*target = d.Text()
	case *[]byte:
		*target = d.Bytes
	case *any:
		if *target = d.Bytes; utf8.Valid(d.Bytes) {
			*target = d.Text()
		}
	default:
		return json.Unmarshal(d.Bytes, target)
	}
	return nil
}

// wireData is a key, a value or a header's value in a response.
type wireData struct {
	Base64      []byte
	JSON        string
	SchemaID    int    `json:"schema_id"`
	DecodeError string `json:"decode_error"`
}

func (w *wireData) data() (data Data) {
	if w != nil {
		data = Data{Bytes: w.Base64, SchemaID: w.SchemaID, decodeError: w.DecodeError}
		if w.JSON != "" {
			data.JSON = json.RawMessage(w.JSON)
		}
	}
	return data
}

func (c *Controls) records(topic string, query Query, start string) ([]Record, error) {
	body := fields{"topic": topic, "count": query.Count, "headers": headerPairs(query.Headers)}
	if query.Timeout != 0 {
		body["timeout_ms"] = milliseconds(query.Timeout)
	}
	if start != "" && !query.FromBeginning {
		body["since"] = start
	}
	if err := body.setData("key", query.Key); err != nil {
		return nil, err
	}
	var response struct {
		Records []struct {
			Partition         int32
			Offset, Timestamp int64
			Key, Value        *wireData
			Headers           []struct {
				Name  string
				Value *wireData
			}
		}
		Truncated string
	}
	if err := c.call("POST", "records", body, &response); err != nil {
		return nil, err
	}
	if response.Truncated != "" {
		return nil, errors.New(response.Truncated)
	}
	var records []Record
	for _, each := range response.Records {
		var headers []Header
		for _, header := range each.Headers {
			headers = append(headers, Header{header.Name, header.Value.data().Bytes})
		}
		at := time.UnixMilli(each.Timestamp)
		records = append(records, Record{topic, each.Partition, each.Offset, at, each.Key.data(), each.Value.data(), headers})
	}
	return records, nil
}

// setData adds a key or a value with its format, unless it is nil.
func (f fields) setData(name string, data any) error {
	set := func(text, format string) { f[name], f[name+"_format"] = text, format }
	switch data := data.(type) {
	case Data:
		return f.setData(name, data.Bytes)
	case []byte:
		if data != nil {
			set(base64.StdEncoding.EncodeToString(data), "base64")
		}
	case string:
		// JSON would replace the invalid bytes.
		if !utf8.ValidString(data) {
			return f.setData(name, []byte(data))
		}
		set(data, "string")
	default:
		var content strings.Builder
		encoder := json.NewEncoder(&content)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(data); err != nil {
			return fmt.Errorf("the %s cannot be written as JSON: %w", name, err)
		}
		if text := strings.TrimSpace(content.String()); text != "null" {
			set(text, "json")
		}
	}
	return nil
}

func headerPairs(headers []Header) (pairs [][2]any) {
	for _, header := range headers {
		pair := [2]any{header.Name}
		if header.Value != nil {
			pair[1] = fields{"base64": header.Value}
		}
		pairs = append(pairs, pair)
	}
	return pairs
}
