package ottlatest

import (
	"cmp"
	"strings"
	"sync"
	"testing"
)

// starts says where Records begins. A start is an opaque string from the broker, or empty for the beginning.
type starts struct {
	mu sync.Mutex // guards what follows
	// shared is for callers without a start of their own. It is no later than the start of any running test.
	shared  string
	ofTests map[string]string // by the names of the running tests
}

// askStart returns the broker's start for this moment. It is empty if the binary is too old, or a node is down.
func (c *Controls) askStart() string {
	var response struct{ Start string }
	// A paused node would delay every test by seconds.
	if !c.allRun() || c.call("POST", "start", fields{}, &response) != nil {
		return ""
	}
	return response.Start
}

func (s *starts) begin(t testing.TB, start string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	start = cmp.Or(start, s.shared)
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
