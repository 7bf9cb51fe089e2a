package ottlatest

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
)

var (
	noticePattern = regexp.MustCompile(`(?m)^\[[^\]\n]*\] INFO (.*) \(ottla\.strict\)\r?$`)
	isNoticeShown atomic.Bool
)

// isStrict lets $OTTLA_STRICT decide if the options do not.
func (o Options) isStrict() (bool, error) {
	if o.Strict || o.NoStrict {
		return !o.NoStrict, nil
	}
	value := os.Getenv("OTTLA_STRICT")
	switch strings.ToLower(strings.TrimSpace(value)) {
	case "1", "true", "yes", "on":
		return true, nil
	case "", "0", "false", "no", "off":
		return false, nil
	}
	return false, fmt.Errorf("OTTLA_STRICT is %q: expected true, false, 1 or 0", value)
}

// showNotice prints the first notice that a client received a response which is more lenient than Kafka's.
func showNotice(log string) {
	found := noticePattern.FindStringSubmatch(log)
	if found == nil || isNoticeShown.Swap(true) {
		return
	}
	// Prefer the terminal, because `go test ./...` discards the output of a package that passes.
	_, screen, err := openTerminal()
	if err != nil {
		screen = os.Stderr
	}
	fmt.Fprintln(screen, "ottla:", found[1])
}
