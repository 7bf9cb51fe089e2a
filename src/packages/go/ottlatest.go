// Package ottlatest starts a Kafka broker for a test. It runs the binary that $OTTLA_BIN names, or ottla on the path.
package ottlatest

import (
	"bufio"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const patience = time.Minute

// Settings has keys of Kafka's server.properties. It may be nil.
type Settings map[string]string

// Broker is a running broker. It ends with this process at the latest.
type Broker struct {
	// BootstrapServers is host:port.
	BootstrapServers string

	cmd   *exec.Cmd
	ended chan struct{}
	mu    sync.Mutex // guards log
	log   strings.Builder
}

// Start returns an empty broker that serves until the test ends. If it cannot, the test fails with the reason.
func Start(t testing.TB, settings Settings) *Broker {
	t.Helper()
	broker, err := New(settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Stop)
	return broker
}

// New is Start for where there is no test, such as TestMain. The caller stops the broker.
func New(settings Settings) (*Broker, error) {
	binary := cmp.Or(os.Getenv("OTTLA_BIN"), "ottla")
	readyFile := filepath.Join(os.TempDir(), fmt.Sprintf("ottla-%x.ready", rand.Uint64()))
	broker := &Broker{cmd: command(binary, readyFile, settings), ended: make(chan struct{})}
	spawned := make(chan error)
	go broker.run(spawned)
	if err := <-spawned; err != nil {
		return nil, fmt.Errorf("%s cannot be run (OTTLA_BIN names the binary, or else it is on the PATH): %w", binary, err)
	}
	if err := broker.waitFor(readyFile); err != nil {
		broker.Stop()
		return nil, fmt.Errorf("%w:\n%s", err, broker.Log())
	}
	return broker, nil
}

// Log returns what the broker has logged so far.
func (b *Broker) Log() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.String()
}

// Stop ends the broker and removes its data. A second call does nothing.
func (b *Broker) Stop() {
	// Signals fail only when it has ended already.
	_ = b.cmd.Process.Signal(syscall.SIGTERM)
	timer := time.AfterFunc(patience, func() { _ = b.cmd.Process.Kill() })
	defer timer.Stop()
	<-b.ended
}

func command(binary, readyFile string, settings Settings) *exec.Cmd {
	cmd := exec.Command(binary, "--ephemeral", "--stop-with-parent", "--ready-file="+readyFile)
	all := Settings{"listeners": "PLAINTEXT://127.0.0.1:0"}
	maps.Copy(all, settings)
	for key, value := range all {
		cmd.Args = append(cmd.Args, "--override="+key+"="+value)
	}
	// KAFKA_* of the application under test would configure the broker.
	cmd.Env = []string{"TMPDIR=" + os.TempDir()}
	for _, key := range []string{"OTTLA_LOG", "PATH", "TZ"} {
		if value, isSet := os.LookupEnv(key); isSet {
			cmd.Env = append(cmd.Env, key+"="+value)
		}
	}
	// In a session of its own it can still clean up when the whole process group is killed.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

func (b *Broker) run(spawned chan<- error) {
	// For --stop-with-parent the parent is a thread, so this one lives as long as the broker.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer close(b.ended)
	output, err := b.cmd.StdoutPipe()
	if err == nil {
		b.cmd.Stderr = b.cmd.Stdout
		err = b.cmd.Start()
	}
	spawned <- err
	if err != nil {
		return
	}
	for lines := bufio.NewReader(output); err == nil; {
		var line string
		line, err = lines.ReadString('\n')
		b.mu.Lock()
		b.log.WriteString(line)
		b.mu.Unlock()
		// The broker does not know a key of the settings, and the test would run with the default unnoticed.
		if strings.Contains(line, "is no key of a broker") || strings.Contains(line, "were supplied but are not used") {
			fmt.Fprint(os.Stderr, "ottla: ", line)
		}
	}
	_ = b.cmd.Wait() // the outcome is in ProcessState
}

func (b *Broker) waitFor(readyFile string) error {
	deadline := time.After(patience)
	for {
		if address, err := os.ReadFile(readyFile); err == nil {
			b.BootstrapServers = strings.TrimSpace(string(address))
			return nil
		}
		select {
		case <-b.ended:
			return fmt.Errorf("ottla ended with exit code %d", b.cmd.ProcessState.ExitCode())
		case <-deadline:
			return fmt.Errorf("ottla did not serve within %v", patience)
		case <-time.After(time.Millisecond):
		}
	}
}
