package ottlatest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"
)

// AnyNode as the target of a move is the next in-sync replica.
const AnyNode = 0

// waitMax is the longest timeout that the broker accepts for Wait and Records.
const waitMax = 10 * time.Minute

// A transport of its own uses no proxy, and keeps no connection to a broker that is killed.
var transport = &http.Transport{DisableKeepAlives: true}

// Controls are the test controls that Broker and Cluster have in common. The error of a rejected control is the
// broker's message.
type Controls struct {
	urls   []string // of the admin listeners of the nodes 1, 2, …
	starts starts
	// The broker limits the number of controls in progress, and writes one record at a time anyway.
	producing sync.Mutex

	mu             sync.Mutex   // guards what follows
	isSilent       map[int]bool // nodes that are down are not tried: another test's broker may have their port
	isPaused       map[int]bool
	user, password string
	faults         map[int64]*Fault // a restarted broker may give out an id again, which belongs to the newer handle
}

// FaultSpec says which requests fail, how, and for how long. Zero values are left out.
type FaultSpec struct {
	// API is Kafka's name, such as "Produce".
	API string `json:"api"`

	// A request must match all of these. See also the function Partition.
	Topic           string `json:"topic,omitempty"`
	Partition       *int32 `json:"partition,omitempty"`
	Group           string `json:"group,omitempty"`
	TransactionalID string `json:"transactional_id,omitempty"`
	ClientID        string `json:"client_id,omitempty"`
	Node            int    `json:"node,omitempty"`

	// Set one effect: an Error by Kafka's name, a Delay of the response, Disconnect before the work is done, or
	// LoseReply after it.
	Error      string        `json:"error,omitempty"`
	Delay      time.Duration `json:"-"`
	Disconnect bool          `json:"disconnect,omitempty"`
	LoseReply  bool          `json:"lose_reply,omitempty"`

	// The fault ends after Times requests, after Duration, or when it is removed.
	Times    int           `json:"times,omitempty"`
	Duration time.Duration `json:"-"`
}

// Partition returns a value for FaultSpec.Partition or Message.Partition.
func Partition(index int32) *int32 { return &index }

// Until says what Wait waits for. Without Members and CaughtUp, the group must be stable with at least one member.
type Until struct {
	// Members requires a stable group of exactly this size, in which each member has its assignment. Members(0)
	// requires an empty group.
	Members *int `json:"members,omitempty"`
	// CaughtUp requires that the committed offsets have reached the end of the group's topics, or of Topics.
	CaughtUp bool     `json:"caught_up,omitempty"`
	Topics   []string `json:"topics,omitempty"`
	// Timeout is 30 seconds by default, and at most 10 minutes.
	Timeout time.Duration `json:"-"`
}

// Members returns a value for Until.Members.
func Members(count int) *int { return &count }

// Fault is a fault that is set.
type Fault struct {
	controls *Controls
	id       int64

	mu        sync.Mutex
	finalHits *int
}

type fields map[string]any

func newControls(urls []string) *Controls {
	return &Controls{urls: urls, isSilent: map[int]bool{}, isPaused: map[int]bool{}, faults: map[int64]*Fault{}}
}

// Login sets the PLAIN or SCRAM user of later controls, for a broker that requires authentication.
func (c *Controls) Login(user, password string) {
	c.mu.Lock()
	c.user, c.password = user, password
	c.mu.Unlock()
	c.completeStarts()
}

// Fault sets a fault, and removes it when the test ends. If it cannot, the test fails with the reason.
func (c *Controls) Fault(t testing.TB, spec FaultSpec) *Fault {
	t.Helper()
	fault, err := c.NewFault(spec)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := fault.Remove(); err != nil {
			t.Error(err)
		}
	})
	return fault
}

// NewFault is Fault for code outside a test. The caller removes the fault.
func (c *Controls) NewFault(spec FaultSpec) (*Fault, error) {
	body := struct {
		FaultSpec
		DelayMs int64 `json:"delay_ms,omitempty"`
		ForMs   int64 `json:"for_ms,omitempty"`
	}{spec, milliseconds(spec.Delay), milliseconds(spec.Duration)}
	var answer struct{ ID int64 }
	if err := c.call("POST", "faults", body, &answer); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults[answer.ID] = &Fault{controls: c, id: answer.ID}
	return c.faults[answer.ID], nil
}

// ClearFaults removes all faults.
func (c *Controls) ClearFaults() error { return c.call("DELETE", "faults", nil, nil) }

// Rebalance makes a consumer group rebalance. It returns when that has begun.
func (c *Controls) Rebalance(group string) error { return c.post("rebalance", fields{"group": group}) }

// Evict removes every member from a group, so that uncommitted records are delivered again. It returns their ids.
func (c *Controls) Evict(group string) ([]string, error) { return c.evict(fields{"group": group}) }

// EvictMember is Evict for the members with a given member id, group.instance.id or client id.
func (c *Controls) EvictMember(group, member string) ([]string, error) {
	return c.evict(fields{"group": group, "member": member})
}

// Wait returns when a group is stable or has caught up. After the timeout, the error says what is still missing.
func (c *Controls) Wait(group string, until Until) error {
	body := struct {
		Until
		Group     string `json:"group"`
		TimeoutMs int64  `json:"timeout_ms,omitempty"`
	}{until, group, milliseconds(until.Timeout)}
	return c.call("POST", "wait", body, nil)
}

// Fence fences a producer as a second one with its id would, and aborts its open transaction.
func (c *Controls) Fence(transactionalID string) error {
	return c.post("fence", fields{"transactional_id": transactionalID})
}

// Advance moves the broker's clock forward. What became due, such as retention, has happened when it returns.
func (c *Controls) Advance(by time.Duration) error {
	return c.post("clock", fields{"advance_ms": milliseconds(by)})
}

// Reset deletes all topics, groups, transactions and faults, and sets the clock back. Snapshots stay, and what
// Options.Topics and Options.Seed declare comes back.
func (c *Controls) Reset() error { return c.reset(fields{}) }

// ResetKeepingTopics is Reset, but empties the topics instead of deleting them.
func (c *Controls) ResetKeepingTopics() error { return c.reset(fields{"keep_topics": true}) }

// Snapshot keeps topics, records and committed offsets for Restore, also through a restart.
func (c *Controls) Snapshot(name string) error { return c.post("snapshots", fields{"name": name}) }

// Restore resets, and then brings back what a snapshot has.
func (c *Controls) Restore(name string) error { return c.reset(fields{"snapshot": name}) }

// RestoreKeepingTopics is Restore, but empties the topics instead of deleting them.
func (c *Controls) RestoreKeepingTopics(name string) error {
	return c.reset(fields{"snapshot": name, "keep_topics": true})
}

// MoveLeader makes a node, or AnyNode, the leader of a partition, and returns the new leader.
func (c *Cluster) MoveLeader(topic string, partition int32, to int) (int, error) {
	return c.move("leader", fields{"topic": topic, "partition": partition}, to)
}

// MoveGroupCoordinator makes a node, or AnyNode, the coordinator of a group, and returns the new coordinator.
func (c *Cluster) MoveGroupCoordinator(group string, to int) (int, error) {
	return c.move("coordinator", fields{"group": group}, to)
}

// MoveTransactionCoordinator is MoveGroupCoordinator for a transactional id.
func (c *Cluster) MoveTransactionCoordinator(transactionalID string, to int) (int, error) {
	return c.move("coordinator", fields{"transactional_id": transactionalID}, to)
}

// Hits returns how many requests the fault has hit. Remove keeps the count; ClearFaults, Reset and a restart lose it.
func (f *Fault) Hits() (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.finalHits != nil {
		return *f.finalHits, nil
	}
	hits, err := f.askHits()
	if err != nil {
		return 0, err
	}
	if hits == nil {
		return 0, errors.New("the fault and its hits are gone: the broker was cleared, reset, killed or stopped")
	}
	return *hits, nil
}

// Remove ends the fault. It does nothing if the fault is gone already.
func (f *Fault) Remove() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.finalHits != nil {
		return nil
	}
	if hits, err := f.askHits(); hits == nil {
		return err
	}
	var answer struct{ Hits *int }
	err := f.controls.call("DELETE", "faults/"+strconv.FormatInt(f.id, 10), nil, &answer)
	f.finalHits = answer.Hits
	return err
}

// askHits returns nil if the fault is gone.
func (f *Fault) askHits() (*int, error) {
	c := f.controls
	c.mu.Lock()
	isGone := c.faults[f.id] != f || c.runningURL() == ""
	c.mu.Unlock()
	if isGone {
		return nil, nil
	}
	var answer struct {
		Faults []struct {
			ID   int64
			Hits int
		}
	}
	if err := c.call("GET", "faults", nil, &answer); err != nil {
		return nil, err
	}
	for _, fault := range answer.Faults {
		if fault.ID == f.id {
			return &fault.Hits, nil
		}
	}
	return nil, nil
}

func (c *Controls) reset(body fields) error {
	var response struct{ Start string }
	if err := c.call("POST", "reset", body, &response); err != nil {
		return err
	}
	c.starts.replaceAll(response.Start)
	return nil
}

func (c *Controls) evict(body fields) ([]string, error) {
	var response struct{ Evicted []string }
	err := c.call("POST", "evict", body, &response)
	return response.Evicted, err
}

func (c *Controls) move(path string, body fields, to int) (int, error) {
	if to != AnyNode {
		body["to"] = to
	}
	var answer struct{ To int }
	err := c.call("POST", path, body, &answer)
	return answer.To, err
}

func (c *Controls) setSilent(node int, isSilent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isSilent[node] = isSilent
}

func (c *Controls) setPaused(node int, isPaused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if isPaused {
		c.isPaused[node] = true
	} else {
		delete(c.isPaused, node)
	}
}

func (c *Controls) hasPausedNode() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.isPaused) > 0
}

func (c *Controls) allRun() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, isSilent := range c.isSilent {
		if isSilent {
			return false
		}
	}
	return true
}

// runningURL needs the lock.
func (c *Controls) runningURL() string {
	for at, url := range c.urls {
		if !c.isSilent[at+1] {
			return url
		}
	}
	return ""
}

func (c *Controls) post(path string, body fields) error { return c.call("POST", path, body, nil) }

func (c *Controls) call(method, path string, body, answer any) (err error) {
	c.mu.Lock()
	url, user, password := c.runningURL(), c.user, c.password
	c.mu.Unlock()
	if url == "" {
		return errors.New("no broker runs that could take a test control")
	}
	var content []byte
	if body != nil {
		if content, err = json.Marshal(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, url+"/control/"+path, bytes.NewReader(content))
	if err != nil {
		return err
	}
	if user != "" {
		request.SetBasicAuth(user, password)
	}
	client := http.Client{Transport: transport, Timeout: 2 * patience}
	if path == "wait" || path == "records" {
		client.Timeout += waitMax
	}
	response, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("%s did not answer a test control: %w", url, err)
	}
	defer response.Body.Close()
	var refusal struct{ Error string }
	if response.StatusCode != http.StatusOK {
		answer = &refusal
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return fmt.Errorf("%s did not answer a test control: %w", url, err)
	}
	if response.StatusCode != http.StatusOK {
		return errors.New(refusal.Error)
	}
	return nil
}

// milliseconds turns less than one into one, because a Duration of zero would mean a fault without end.
func milliseconds(duration time.Duration) int64 {
	if duration > 0 {
		return max(duration.Milliseconds(), 1)
	}
	return duration.Milliseconds()
}
