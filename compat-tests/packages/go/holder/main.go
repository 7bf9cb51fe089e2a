// Holds a broker: see compat/holders.py.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"runtime"
	"strconv"
	"strings"

	"ottla/ottlatest"
)

type actions map[string]func(node int) error

var options = ottlatest.Options{AsVersion: os.Getenv("AS_VERSION"), SchemaRegistry: os.Getenv("SCHEMA_REGISTRY") != ""}

// The main thread never ends, so no other goroutine may get it.
func init() { runtime.LockOSThread() }

func main() {
	options.Strict, options.NoStrict = os.Getenv("STRICT") == "true", os.Getenv("STRICT") == "false"
	settings := ottlatest.Settings{}
	for at := 1; at < len(os.Args); at += 2 {
		settings[os.Args[at]] = os.Args[at+1]
	}
	started := make(chan actions)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		if nodes, err := strconv.Atoi(os.Getenv("NODES")); err == nil {
			started <- cluster(nodes, settings)
		} else {
			started <- broker(settings)
		}
	}()
	held := <-started
	for lines := bufio.NewScanner(os.Stdin); lines.Scan() && lines.Text() != "end"; {
		action, word, _ := strings.Cut(lines.Text(), " ")
		node, _ := strconv.Atoi(word)
		if err := held[action](node); err != nil {
			fmt.Println("error:", err)
		}
		fmt.Println("idle")
	}
}

func broker(settings ottlatest.Settings) actions {
	b, err := options.New(settings)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(b.BootstrapServers)
	return actions{
		"kill":     func(int) error { return b.Kill() },
		"restart":  func(int) error { return b.Restart() },
		"clear":    func(int) error { return b.ClearFaults() },
		"log":      func(int) error { fmt.Println(b.Log()); return nil },
		"stop":     func(int) error { b.Stop(); return nil },
		"registry": func(int) error { fmt.Println(b.SchemaRegistryURL); return nil },
	}
}

func cluster(nodes int, settings ottlatest.Settings) actions {
	c, err := options.NewCluster(nodes, settings)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(c.BootstrapServers)
	return actions{
		"kill": c.Kill, "pause": c.Pause, "resume": c.Resume, "restart": c.Restart,
		"log":      func(node int) error { text, err := c.Log(node); fmt.Println(text); return err },
		"stop":     func(int) error { c.Stop(); return nil },
		"clear":    func(int) error { return c.ClearFaults() },
		"registry": func(int) error { fmt.Println(c.SchemaRegistryURL); return nil },
	}
}
