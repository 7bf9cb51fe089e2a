package ottlatest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Cluster has the nodes 1, 2, …, each of them broker and controller. It ends with this process at the latest.
type Cluster struct {
	// BootstrapServers is host:port of each node, joined by commas.
	BootstrapServers string
	// SchemaRegistryURL has the URL of each node, joined by commas. It is empty without Options.SchemaRegistry.
	SchemaRegistryURL string
	*Controls
	*reporter

	process *process
}

// StartCluster returns an empty cluster that serves until the test ends. If it cannot, the test fails with the reason.
// A test that fails logs the cluster's report.
func StartCluster(t testing.TB, nodes int, settings Settings) *Cluster {
	t.Helper()
	return Options{}.StartCluster(t, nodes, settings)
}

// StartCluster is the function StartCluster with these options.
func (o Options) StartCluster(t testing.TB, nodes int, settings Settings) *Cluster {
	t.Helper()
	cluster, err := o.NewCluster(nodes, settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Stop)
	cluster.reportOnFailureSince(t, noMark)
	return cluster
}

// NewCluster is StartCluster for code outside a test, such as TestMain. The caller stops the cluster.
func NewCluster(nodes int, settings Settings) (*Cluster, error) {
	return Options{}.NewCluster(nodes, settings)
}

// NewCluster is the function NewCluster with these options.
func (o Options) NewCluster(nodes int, settings Settings) (*Cluster, error) {
	chaos, err := o.chooseChaos()
	if err != nil {
		return nil, err
	}
	if o.Strict, err = o.isStrict(); err != nil {
		return nil, err
	}
	id := newID()
	words := append([]string{"cluster", "--nodes=" + strconv.Itoa(nodes)}, o.flags(chaos, "0")...)
	log := &output{}
	process, err := serve(id, settings, log, "", words...)
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		BootstrapServers:  process.address,
		SchemaRegistryURL: process.registryURL,
		Controls:          newControls(process.adminURLs),
		process:           process,
	}
	if o.Seed != "" {
		c.starts.replaceAll(c.askStart())
	}
	c.reporter = &reporter{address: process.address, controls: c.Controls, directory: id.directory(), output: log, chaos: chaos}
	return c, nil
}

// AdminURLs returns http://host:port of each node's admin listener.
func (c *Cluster) AdminURLs() []string { return slices.Clone(c.urls) }

// Log returns what a node has logged so far. Stop removes it.
func (c *Cluster) Log(node int) (string, error) {
	log, err := os.ReadFile(filepath.Join(c.directory, "node-"+strconv.Itoa(node), "log"))
	return string(log), err
}

// Kill ends a node as a crash does.
func (c *Cluster) Kill(node int) error { return c.ask("kill", node) }

// Pause freezes a node: its connections stay open, and it sends no responses.
func (c *Cluster) Pause(node int) error { return c.ask("pause", node) }

// Resume lets a paused node continue.
func (c *Cluster) Resume(node int) error { return c.ask("resume", node) }

// Restart stops a node cleanly if it runs, and starts it. It waits until the node serves, unless a majority of the
// nodes is down.
func (c *Cluster) Restart(node int) error { return c.ask("restart", node) }

// Stop ends all nodes and removes their data. A second call does nothing.
func (c *Cluster) Stop() {
	c.beforeStop()
	for at := range c.urls {
		c.setSilent(at+1, true)
	}
	c.process.stop()
}

func (c *Cluster) ask(action string, node int) error {
	said, err := command(binary(), "cluster", action, strconv.Itoa(node), "--dir="+c.directory).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s (%w)", strings.TrimSpace(string(said)), err)
	}
	c.skipsFaultCount.Store(true)
	isSilent := action == "kill" || action == "pause"
	c.setSilent(node, isSilent)
	c.setPaused(node, action == "pause")
	if !isSilent {
		c.completeStarts()
	}
	return nil
}
