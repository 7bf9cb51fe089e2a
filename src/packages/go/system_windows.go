package ottlatest

import (
	"io"
	"os"
	"os/exec"
	"syscall"
)

// Without the extension, the search could find npm's ottla.cmd, whose arguments a shell would interpret.
const executable = "ottla.exe"

const createNoWindow = 0x08000000

// systemVariables includes SystemTemp, which replaces TMP for the SYSTEM account. Go adds SystemRoot by itself.
func systemVariables() []string {
	return []string{"TMP=" + os.TempDir(), "TEMP=" + os.TempDir(), "SystemTemp=" + os.TempDir()}
}

// detached gives a child its own hidden console, so that it opens no window and does not receive the test's Ctrl-C.
func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{CreationFlags: createNoWindow} }

// prepareStop returns a function that asks the server to stop cleanly. Call it before the server starts.
func prepareStop(server *exec.Cmd) (func() error, error) {
	server.Env = append(server.Env, "OTTLA_STOP_WITH_STDIN=1")
	input, err := server.StdinPipe()
	if err != nil {
		return nil, err
	}
	return input.Close, nil
}

func openTerminal() (io.Reader, io.Writer, error) {
	keys, err := os.OpenFile("CONIN$", os.O_RDWR, 0)
	if err != nil {
		return nil, nil, err
	}
	screen, err := os.OpenFile("CONOUT$", os.O_RDWR, 0)
	if err != nil {
		_ = keys.Close()
		return nil, nil, err
	}
	var mode uint32
	if syscall.GetConsoleMode(syscall.Stderr, &mode) != nil {
		// In CI or an IDE, the console may be hidden.
		return keys, io.MultiWriter(screen, os.Stderr), nil
	}
	return keys, screen, nil
}
