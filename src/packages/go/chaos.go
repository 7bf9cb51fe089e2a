package ottlatest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
)

// All brokers of a process share the random seed, so that one value repeats a test that uses several.
var randomSeed = rand.Uint32N(999_999) + 1

// chaos holds the chaos settings of a broker or cluster. The package chooses the seed, so that it survives a restart
// and is known while the broker is down.
type chaos struct {
	seed  uint32 // 0 if chaos is off
	kinds string // comma-separated, or empty for the default kinds
}

// chooseChaos takes from $OTTLA_CHAOS and $OTTLA_CHAOS_ONLY whatever the options leave open.
func (o Options) chooseChaos() (chaos, error) {
	listed := strings.ReplaceAll(cmp.Or(o.ChaosOnly, os.Getenv("OTTLA_CHAOS_ONLY")), ",", " ")
	kinds := strings.Join(strings.Fields(listed), ",")
	isOn, seed := o.Chaos || o.ChaosSeed != 0 || o.ChaosOnly != "", randomSeed
	value := os.Getenv("OTTLA_CHAOS")
	switch word := strings.ToLower(strings.TrimSpace(value)); word {
	case "false", "no", "off", "0":
	case "true", "yes", "on":
		isOn = true
	case "":
		isOn = isOn || kinds != ""
	default:
		number, err := strconv.ParseUint(word, 10, 32)
		if err != nil || number == 0 {
			return chaos{}, fmt.Errorf("OTTLA_CHAOS is %q: expected true, false, or a seed from 1 to 4294967295", value)
		}
		isOn, seed = true, uint32(number)
	}
	if o.NoChaos || !isOn {
		return chaos{}, nil
	}
	return chaos{seed: cmp.Or(o.ChaosSeed, seed), kinds: kinds}, nil
}

func (c chaos) isOn() bool { return c.seed != 0 }

func (c chaos) flags() (flags []string) {
	if c.isOn() {
		flags = append(flags, fmt.Sprintf("--chaos=%d", c.seed))
	}
	if c.kinds != "" {
		flags = append(flags, "--chaos-only="+c.kinds)
	}
	return flags
}

func (c chaos) howToRepeat() string {
	line := fmt.Sprintf("To repeat this run, set OTTLA_CHAOS=%d", c.seed)
	if c.kinds != "" {
		line += " OTTLA_CHAOS_ONLY=" + c.kinds
	}
	return line
}
