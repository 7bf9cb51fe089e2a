package ottlatest

import (
	"fmt"
	"os"
	"strings"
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
