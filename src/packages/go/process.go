package ottlatest

import (
	"bufio"
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"
)

const patience = time.Minute

// id is an --ephemeral-id. It is short, because a cluster has a socket in its directory, whose path has a limit.
type id string

func newID() id { return id(fmt.Sprintf("%016x", rand.Uint64())) }

func (i id) directory() string { return filepath.Join(os.TempDir(), "ottla-"+string(i)) }

func (i id) registryFile() string { return filepath.Join(i.directory(), "schema-registry") }

// output is what processes have written.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) add(line string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text.WriteString(line)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// process is one run of the binary.
type process struct {
	address     string
	adminURLs   []string
	registryURL string
	cmd         *exec.Cmd
	requestStop func() error
	ended       chan struct{}
}

// serve runs the binary, and returns when it serves. A cluster gets no adminPort: it chooses its own.
func serve(id id, settings Settings, log *output, adminPort string, words ...string) (*process, error) {
	ui := os.Getenv("OTTLA_UI")
	if duration, err := holdDuration(); err != nil {
		return nil, err
	} else if duration > 0 {
		ui = "1"
	}
	readyFile := id.directory() + ".ready"
	words = append(words, "--ephemeral", "--ephemeral-id="+string(id), "--stop-with-parent", "--ready-file="+readyFile)
	for key, value := range settings {
		words = append(words, "--override="+key+"="+value)
	}
	p := &process{cmd: command(binary(), words...), ended: make(chan struct{})}
	adminFile := filepath.Join(id.directory(), "admin")
	p.cmd.Env = append(p.cmd.Env, "OTTLA_TEST_CONTROLS=1", "OTTLA_ADMIN_FILE="+adminFile, "OTTLA_UI="+ui)
	p.cmd.Env = append(p.cmd.Env, "OTTLA_SCHEMA_REGISTRY_FILE="+id.registryFile(), "OTTLA_REPORT_DIR="+id.directory())
	if adminPort != "" {
		p.cmd.Env = append(p.cmd.Env, "OTTLA_ADMIN_LISTENER="+adminPort)
	}
	spawned := make(chan error)
	go p.run(spawned, log)
	if err := <-spawned; err != nil {
		return nil, fmt.Errorf("%s cannot be run (OTTLA_BIN names the binary, or else it is on the PATH): %w", binary(), err)
	}
	if err := p.waitFor(readyFile); err != nil {
		p.stop()
		return nil, fmt.Errorf("%w:\n%s", err, log)
	}
	if urls, err := os.ReadFile(adminFile); err == nil {
		p.adminURLs = strings.Split(strings.TrimSpace(string(urls)), ",")
	}
	if urls, err := os.ReadFile(id.registryFile()); err == nil {
		p.registryURL = strings.TrimSpace(string(urls))
	}
	warnings, _ := os.ReadFile(filepath.Join(id.directory(), "startup-warnings"))
	for _, line := range linesOf(string(warnings)) {
		fmt.Fprintln(os.Stderr, "ottla:", line)
	}
	return p, nil
}

func (p *process) stop() {
	_ = p.requestStop() // fails only when it has ended already
	timer := time.AfterFunc(patience, p.kill)
	defer timer.Stop()
	<-p.ended
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill() // fails only when it has ended already
	<-p.ended
}

func binary() string { return cmp.Or(os.Getenv("OTTLA_BIN"), executable) }

func command(program string, words ...string) *exec.Cmd {
	cmd := exec.Command(program, words...)
	// KAFKA_* of the application under test would configure the broker.
	cmd.Env = systemVariables()
	for _, key := range []string{"OTTLA_LOG", "PATH", "TZ"} {
		if value, isSet := os.LookupEnv(key); isSet {
			cmd.Env = append(cmd.Env, key+"="+value)
		}
	}
	cmd.SysProcAttr = detached()
	return cmd
}

func (p *process) run(spawned chan<- error, log *output) {
	// For --stop-with-parent the parent is a thread, so this one lives as long as the broker.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer close(p.ended)
	pipe, err := p.cmd.StdoutPipe()
	if err == nil {
		p.requestStop, err = prepareStop(p.cmd)
	}
	if err == nil {
		p.cmd.Stderr = p.cmd.Stdout
		err = p.cmd.Start()
	}
	spawned <- err
	if err != nil {
		return
	}
	for lines := bufio.NewReader(pipe); err == nil; {
		var line string
		line, err = lines.ReadString('\n')
		log.add(line)
	}
	_ = p.cmd.Wait() // the outcome is in ProcessState
}

func (p *process) waitFor(readyFile string) error {
	deadline := time.After(patience)
	for {
		// A killed broker would leave the file behind, and the next start would seem ready at once.
		// On Windows, the removal fails while another process has the file open.
		if address, err := os.ReadFile(readyFile); err == nil && os.Remove(readyFile) == nil {
			p.address = strings.TrimSpace(string(address))
			return nil
		}
		select {
		case <-p.ended:
			return fmt.Errorf("ottla ended with exit code %d", p.cmd.ProcessState.ExitCode())
		case <-deadline:
			return fmt.Errorf("ottla did not serve within %v", patience)
		case <-time.After(time.Millisecond):
		}
	}
}
