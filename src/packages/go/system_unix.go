//go:build !windows

package ottlatest

import (
	"io"
	"os"
	"os/exec"
	"syscall"
)

const executable = "ottla"

func systemVariables() []string { return []string{"TMPDIR=" + os.TempDir()} }

// detached gives a child its own session, so that it can still clean up when the whole process group is killed.
func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// prepareStop returns a function that asks the server to stop cleanly. Call it before the server starts.
func prepareStop(server *exec.Cmd) (func() error, error) {
	return func() error { return server.Process.Signal(syscall.SIGTERM) }, nil
}

func openTerminal() (io.Reader, io.Writer, error) {
	file, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	return file, file, err
}
