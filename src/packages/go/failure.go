package ottlatest

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	warningsMax    = 20
	outputLinesMax = 10
	holdDefault    = 10 * time.Minute
	// A wait for the user ends this long before go test's -timeout, whose panic would hide the failure.
	deadlineMargin = 10 * time.Second
	// Without a mark, a report covers the time since startup or the last reset.
	noMark = 0
)

var holdPattern = regexp.MustCompile(`^[0-9]{1,6}[smh]$`)

// reporter is what a failed test shows of a Broker or Cluster.
type reporter struct {
	address   string
	controls  *Controls
	directory string
	output    *output
	chaos     chaos

	watchers       atomic.Int32 // the tests that may still ask for a report
	reportAtStop   atomic.Pointer[report]
	warningsAtStop atomic.Pointer[[]string]
	// Set once a node was killed, paused, restarted or stopped, because its count of faults is then lost or out of reach.
	skipsFaultCount atomic.Bool
}

// report is the response of /control/report.
type report struct{ Text, Problems string }

// Report returns the diagnoses, last warnings and failed requests. Call it before Stop.
func (r *reporter) Report() string {
	// Tests compare this text to check that nothing went wrong, so it omits the activity, which is never empty.
	return r.finish(r.askReport(noMark).Problems)
}

func (r *reporter) finish(text string) string {
	if r.chaos.isOn() {
		text += r.chaos.howToRepeat()
	}
	return cmp.Or(strings.TrimSpace(text), "No warnings and no failed requests.")
}

// ReportOnFailure logs the report at the end of a test that has failed, and with $OTTLA_UI_ON_FAILURE waits while the
// user looks at the web UI. Start and StartCluster do it for their test; call it at the start of each test that shares
// a broker. The report and Records leave out the records from before this call.
func (r *reporter) ReportOnFailure(t testing.TB) {
	t.Helper()
	r.controls.starts.begin(t, r.controls.askStart())
	r.reportOnFailureSince(t, r.mark())
}

// mark returns the broker's mark for this moment.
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
			t.Logf("ottla at %s\n%s", r.address, r.finish(r.askReport(mark).Text))
			r.hold(t)
		}
	})
}

// beforeStop keeps the report for a test that stops its broker itself, as with defer.
func (r *reporter) beforeStop() {
	// A paused node would delay the response by seconds, also for a test that passes.
	if r.watchers.Load() > 0 && r.controls.allRun() {
		r.reportAtStop.Store(r.askReport(noMark))
	}
	warnings := r.warnings()
	r.warningsAtStop.Store(&warnings)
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

func (r *reporter) askReport(mark int64) *report {
	if kept := r.reportAtStop.Load(); kept != nil {
		return kept
	}
	path := "report"
	if mark != noMark {
		path = fmt.Sprintf("report/%d", mark)
	}
	var response report
	if err := r.controls.call("GET", path, nil, &response); err != nil {
		lines := []string{fmt.Sprintf("ottla: there is no report (%v). The last warnings, and the end of the output:", err)}
		lines = append(append(lines, r.warnings()...), lastLines(r.output.String(), outputLinesMax)...)
		text := strings.Join(lines, "\n  ") + "\n"
		return &report{text, text}
	}
	return &response
}

func (r *reporter) warnings() []string {
	if kept := r.warningsAtStop.Load(); kept != nil {
		return *kept
	}
	text, _ := os.ReadFile(filepath.Join(r.directory, "warnings")) // missing until a node has logged a warning
	return lastLines(string(text), warningsMax)
}

func lastLines(text string, count int) []string {
	lines := linesOf(text)
	return lines[max(len(lines)-count, 0):]
}

func linesOf(text string) []string {
	return strings.FieldsFunc(text, func(letter rune) bool { return letter == '\n' })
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
