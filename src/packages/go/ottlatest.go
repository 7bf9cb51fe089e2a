// Package ottlatest starts a Kafka broker or a cluster for a test. It runs the binary that $OTTLA_BIN names, or ottla
// on the path.
package ottlatest

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Settings holds properties of Kafka's server.properties. It may be nil.
type Settings map[string]string

// Options holds the options that are not part of server.properties. Its methods match the package's functions.
type Options struct {
	// AsVersion is the Kafka release, such as "3.6", whose API versions the broker is limited to.
	AsVersion string
	// SchemaRegistry makes the broker serve a schema registry, at SchemaRegistryURL.
	SchemaRegistry bool
	// Topics are the topics to begin with, separated by spaces, such as "orders payments:3".
	Topics string
	// Seed is the path of a file with the topics, schemas and records to begin with.
	Seed string
	// UI makes the broker serve the web UI on its admin listener.
	UI bool
	// Chaos makes the broker inject faults, with the seed in $OTTLA_CHAOS or else a random one.
	Chaos bool
	// ChaosSeed fixes the seed that chooses the faults. It implies Chaos.
	ChaosSeed uint32
	// ChaosOnly lists the kinds of fault to inject, such as "evict,delay". It implies Chaos.
	ChaosOnly string
	// NoChaos disables chaos, whatever $OTTLA_CHAOS and the other options say.
	NoChaos bool
	// Strict gives clients Kafka's waits and its known bugs. By default, $OTTLA_STRICT decides.
	Strict bool
	// NoStrict disables strict mode, whatever $OTTLA_STRICT and Strict say.
	NoStrict bool
}

func (o Options) flags(chaos chaos, registryPort string) []string {
	flags := chaos.flags()
	if o.AsVersion != "" {
		flags = append(flags, "--as-version="+o.AsVersion)
	}
	// A registry that the seed has enabled keeps its port at a restart.
	if o.SchemaRegistry || cmp.Or(registryPort, "0") != "0" {
		flags = append(flags, "--schema-registry="+registryPort)
	}
	for topic := range strings.FieldsSeq(o.Topics) {
		flags = append(flags, "--topic="+topic)
	}
	if o.Seed != "" {
		flags = append(flags, "--seed="+o.Seed)
	}
	if o.Strict {
		flags = append(flags, "--strict")
	}
	if o.UI {
		flags = append(flags, "--ui")
	}
	return flags
}

// Broker is a running broker. It ends with this process at the latest.
type Broker struct {
	// BootstrapServers is host:port.
	BootstrapServers string
	// AdminURL is http://host:port of the admin listener.
	AdminURL string
	// SchemaRegistryURL is empty without Options.SchemaRegistry.
	SchemaRegistryURL string
	*Controls
	*reporter

	id       id
	options  Options
	settings Settings
	log      output

	mu           sync.Mutex // guards what follows
	process      *process   // nil after Stop
	janitor      *exec.Cmd  // runs while the broker is down
	janitorInput io.WriteCloser
}

// Start returns an empty broker that serves until the test ends. If it cannot, the test fails with the reason.
// A test that fails logs the broker's report.
func Start(t testing.TB, settings Settings) *Broker {
	t.Helper()
	return Options{}.Start(t, settings)
}

// Start is the function Start with these options.
func (o Options) Start(t testing.TB, settings Settings) *Broker {
	t.Helper()
	broker, err := o.New(settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Stop)
	broker.reportOnFailureSince(t, noMark)
	return broker
}

// New is Start for code outside a test, such as TestMain. The caller stops the broker.
func New(settings Settings) (*Broker, error) { return Options{}.New(settings) }

// New is the function New with these options.
func (o Options) New(settings Settings) (*Broker, error) {
	// A restart may find another working directory.
	if seed, err := filepath.Abs(o.Seed); o.Seed != "" && err == nil {
		o.Seed = seed
	}
	chaos, err := o.chooseChaos()
	if err != nil {
		return nil, err
	}
	if o.Strict, err = o.isStrict(); err != nil {
		return nil, err
	}
	b := &Broker{id: newID(), options: o, settings: Settings{"listeners": "PLAINTEXT://127.0.0.1:0"}}
	maps.Copy(b.settings, settings)
	process, err := serve(b.id, b.settings, &b.log, "0", o.flags(chaos, "0")...)
	if err != nil {
		return nil, err
	}
	b.process, b.BootstrapServers, b.SchemaRegistryURL = process, process.address, process.registryURL
	b.Controls, b.AdminURL = newControls(process.adminURLs), strings.Join(process.adminURLs, "")
	if o.Seed != "" {
		b.starts.replaceAll(b.askStart())
	}
	b.reporter = &reporter{address: process.address, controls: b.Controls, directory: b.id.directory(), output: &b.log, chaos: chaos}
	return b, nil
}

// Log returns what the broker has logged so far, also before restarts.
func (b *Broker) Log() string {
	return b.log.String()
}

// Kill ends the broker as a crash does. Its data stay for Restart.
func (b *Broker) Kill() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.kill()
}

// Restart kills the broker if it runs, and returns when it serves again, with the same address and data.
// If it cannot start, it is stopped for good.
func (b *Broker) Restart() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.kill(); err != nil {
		return err
	}
	var port []string
	if strings.Contains(b.settings["listeners"], ":0") {
		port = []string{"--port", b.BootstrapServers[strings.LastIndex(b.BootstrapServers, ":")+1:]}
	}
	adminPort := b.AdminURL[strings.LastIndex(b.AdminURL, ":")+1:]
	flags := b.options.flags(b.chaos, b.SchemaRegistryURL[strings.LastIndex(b.SchemaRegistryURL, ":")+1:])
	process, err := serve(b.id, b.settings, &b.log, adminPort, append(flags, port...)...)
	b.process = process
	if err == nil {
		b.setSilent(1, false)
		_, _ = io.WriteString(b.janitorInput, "keep\n") // fails only when it has ended already
		b.completeStarts()
	}
	b.endJanitor()
	return err
}

// Stop ends the broker and removes its data. A second call does nothing.
func (b *Broker) Stop() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.process != nil {
		b.beforeStop()
		b.setSilent(1, true)
		b.process.stop()
		b.process = nil
		b.endJanitor()
	}
}

func (b *Broker) kill() (err error) {
	if b.process == nil {
		return errors.New("the broker is stopped, and its data are removed")
	}
	// A broker that is down cannot remove its data when this process ends. The janitor does so at the end of its input.
	if b.janitor == nil {
		janitor := command(binary(), "janitor", string(b.id))
		if b.janitorInput, err = janitor.StdinPipe(); err != nil {
			return err
		}
		if err = janitor.Start(); err != nil {
			return err
		}
		b.janitor = janitor
	}
	b.setSilent(1, true)
	b.skipsFaultCount.Store(true)
	b.process.kill()
	return nil
}

// endJanitor lets the janitor remove the data, unless it was told to keep them.
func (b *Broker) endJanitor() {
	if b.janitor != nil {
		_ = b.janitorInput.Close()
		_ = b.janitor.Wait()
		b.janitor = nil
	}
}
