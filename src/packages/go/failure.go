package ottlatest

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	warningsMax = 20
	holdDefault = 10 * time.Minute
	// A wait for the user ends this long before go test's -timeout, whose panic would hide the failure.
	deadlineMargin = 10 * time.Second
	// Without a mark, a report covers the time since startup or the last reset.
	noMark = 0
)

var (
	warningPattern = regexp.MustCompile(`(?m)^\[[^\]\n]*\] (?:WARN|ERROR) .*`)
	holdPattern    = regexp.MustCompile(`^[0-9]{1,6}[smh]$`)
)

// reporter is what a failed test shows of a Broker or Cluster.
type reporter struct {
	address  string
	controls *Controls
	warnings func() []string
	chaos    chaos

	watchers       atomic.Int32 // the tests that may still ask for a report
	requestsAtStop atomic.Pointer[requests]
	// Set once a node was killed, paused, restarted or stopped, because its count of faults is then lost or out of reach.
	skipsFaultCount atomic.Bool
}

// requests is the response of /control/requests. An older binary reports neither diagnoses nor activity.
type requests struct {
	Diagnoses, Failed []entry
	Activity, Chaos   entry
}

type entry struct{ Text string }

// Report returns the diagnoses, last warnings and failed requests. Call it before Stop.
func (r *reporter) Report() string {
	response := *r.askRequests(noMark)
	// Tests compare this text to check that nothing went wrong, so it omits the activity, which is never empty.
	response.Activity = entry{}
	return r.render(&response)
}

func (r *reporter) render(response *requests) string {
	var parts []string
	if len(response.Diagnoses) > 0 {
		parts = append(parts, section("Diagnoses:", response.Diagnoses))
	}
	if text := strings.TrimSpace(response.Activity.Text); text != "" {
		parts = append(parts, "What happened to the records:\n  "+strings.ReplaceAll(text, "\n", "\n  "))
	}
	if len(response.Failed) > 0 {
		parts = append(parts, section("Failed requests:", response.Failed))
	}
	if warnings := r.warnings(); len(warnings) > 0 {
		parts = append(parts, "Warnings and errors:\n  "+strings.Join(warnings[max(len(warnings)-warningsMax, 0):], "\n  "))
	}
	if r.chaos.isOn() {
		text := strings.TrimSpace(strings.TrimSpace(response.Chaos.Text) + "\n" + r.chaos.howToRepeat())
		parts = append(parts, "Chaos:\n  "+strings.ReplaceAll(text, "\n", "\n  "))
	}
	return cmp.Or(strings.Join(parts, "\n"), "No warnings and no failed requests.")
}

func section(title string, entries []entry) string {
	lines := []string{title}
	for _, each := range entries {
		lines = append(lines, each.Text)
	}
	return strings.Join(lines, "\n  ")
}

// ReportOnFailure logs the report at the end of a test that has failed, and with $OTTLA_UI_ON_FAILURE waits while the
// user looks at the web UI. Start and StartCluster do it for their test; call it at the start of each test that shares
// a broker. The report and Records leave out the records from before this call.
func (r *reporter) ReportOnFailure(t testing.TB) {
	t.Helper()
	r.controls.starts.begin(t, r.controls.askStart())
	r.reportOnFailureSince(t, r.mark())
}

// mark returns the broker's mark for this moment. An older binary has no marks.
func (r *reporter) mark() int64 {
	var response struct{ Mark int64 }
	// A paused node would delay every test by seconds.
	if !r.controls.allRun() || r.controls.call("POST", "mark", struct{}{}, &response) != nil {
		return noMark
	}
	return response.Mark
}

func (r *reporter) reportOnFailureSince(t testing.TB, mark int64) {
	t.Helper()
	r.watchers.Add(1)
	t.Cleanup(func() {
		t.Helper()
		defer r.watchers.Add(-1)
		if t.Failed() {
			t.Logf("ottla at %s\n%s", r.address, r.render(r.askRequests(mark)))
			r.hold(t)
		}
	})
}

// beforeStop keeps the diagnoses and failed requests for a test that stops its broker itself, as with defer.
func (r *reporter) beforeStop() {
	// A paused node would delay the response by seconds, also for a test that passes.
	if r.watchers.Load() > 0 && r.controls.allRun() {
		r.requestsAtStop.Store(r.askRequests(noMark))
	}
	r.warnIfNoFault()
}

func (r *reporter) warnIfNoFault() {
	if !r.chaos.isOn() || r.skipsFaultCount.Swap(true) {
		return
	}
	var response struct {
		Count int64
		Text  string
	}
	if err := r.controls.call("GET", "chaos", nil, &response); err == nil && response.Count == 0 {
		fmt.Fprintln(os.Stderr, "ottla:", strings.TrimSpace(response.Text))
	}
}

func (r *reporter) askRequests(mark int64) *requests {
	if kept := r.requestsAtStop.Load(); kept != nil {
		return kept
	}
	path := "requests"
	if mark != noMark {
		path = fmt.Sprintf("requests/%d", mark)
	}
	var response requests
	if err := r.controls.call("GET", path, nil, &response); err != nil {
		return &requests{Failed: []entry{{"unknown: " + err.Error()}}}
	}
	return &response
}

// hold shows where the web UI is, and waits for Enter or the time. Ctrl-C ends go test.
func (r *reporter) hold(t testing.TB) {
	r.controls.mu.Lock()
	url := r.controls.runningURL()
	r.controls.mu.Unlock()
	duration, _ := holdDuration() // a bad value has refused the start
	if test, isTest := t.(*testing.T); isTest {
		if deadline, hasOne := test.Deadline(); hasOne {
			duration = min(duration, time.Until(deadline)-deadlineMargin)
		}
	}
	if url == "" || duration <= 0 {
		return
	}
	screen, enters := terminal()
	until := "for"
	if enters != nil {
		until = "until Enter, for at most"
	}
	fmt.Fprintf(screen, "\nottla: %s failed\nottla: the web UI stays at %s/ %s %.0f s\n", t.Name(), url, until,
		duration.Seconds())
	select {
	case <-enters:
	case <-time.After(duration):
	}
}

// terminal is where the user sees a line at once: go test keeps a package's output until its end. Without a terminal
// it is standard error, and the channel is nil. One goroutine reads for all tests, because a read cannot be cancelled.
var terminal = sync.OnceValues(func() (io.Writer, chan struct{}) {
	keys, screen, err := openTerminal()
	if err != nil {
		return os.Stderr, nil
	}
	enters := make(chan struct{})
	go func() {
		for lines := bufio.NewScanner(keys); lines.Scan(); {
			enters <- struct{}{}
		}
	}()
	return screen, enters
})

// holdDuration returns for how long a failed test keeps its broker running.
func holdDuration() (time.Duration, error) {
	value := os.Getenv("OTTLA_UI_ON_FAILURE")
	word := strings.ToLower(strings.TrimSpace(value))
	switch word {
	case "", "0", "false", "no", "off":
		return 0, nil
	case "1", "true", "yes", "on":
		return holdDefault, nil
	}
	if !holdPattern.MatchString(word) {
		return 0, fmt.Errorf("OTTLA_UI_ON_FAILURE is %q: expected 1, 0, or a time such as 30s or 5m", value)
	}
	return time.ParseDuration(word)
}

func warningsIn(log string) (lines []string) {
	for _, line := range warningPattern.FindAllString(log, -1) {
		if !strings.Contains(line, "] WARN The test controls are on") {
			lines = append(lines, line)
		}
	}
	return lines
}
