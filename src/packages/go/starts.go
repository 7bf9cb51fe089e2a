package ottlatest

import (
	"strings"
	"sync"
	"testing"
)

// unknownStart is a start that could not be taken, or the part of one. The broker rejects Records for it with an
// explanation.
const unknownStart = "?"

// starts says where Records begins. A start is an opaque string from the broker, or empty for the beginning.
type starts struct {
	mu sync.Mutex // guards what follows
	// shared is for callers without a start of their own. It is no later than the start of any running test.
	shared  string
	ofTests map[string]string // by the names of the running tests
}

// askStart returns the broker's start for this moment.
func (c *Controls) askStart() string { return c.askStartOr(unknownStart, fields{}) }

// completeStarts takes what is unknown of each start. Call it when a node has returned, or after a login.
func (c *Controls) completeStarts() {
	s := &c.starts
	s.mu.Lock()
	defer s.mu.Unlock()
	completed := map[string]string{}
	complete := func(start string) string {
		if !strings.Contains(start, unknownStart) {
			return start
		}
		if _, isDone := completed[start]; !isDone {
			completed[start] = c.askStartOr(start, fields{"complete": start})
		}
		return completed[start]
	}
	s.shared = complete(s.shared)
	for name, start := range s.ofTests {
		s.ofTests[name] = complete(start)
	}
}

// askStartOr does not fail, because the test must run even if a login is missing.
func (c *Controls) askStartOr(fallback string, body fields) string {
	var response struct{ Start string }
	// A paused node would delay every test by seconds.
	if c.hasPausedNode() || c.call("POST", "start", body, &response) != nil {
		return fallback
	}
	return response.Start
}

func (s *starts) begin(t testing.TB, start string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ofTests) == 0 {
		s.shared, s.ofTests = start, map[string]string{}
	}
	s.ofTests[t.Name()] = start
	t.Cleanup(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.ofTests, t.Name())
	})
}

// replaceAll is for a reset, after which the earlier offsets mean nothing.
func (s *starts) replaceAll(start string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shared = start
	for name := range s.ofTests {
		s.ofTests[name] = start
	}
}

// of returns the start of a test, or of its nearest parent that has one.
func (s *starts) of(test string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; test != ""; test = test[:max(strings.LastIndex(test, "/"), 0)] {
		if start, isKnown := s.ofTests[test]; isKnown {
			return start
		}
	}
	return s.shared
}
