package balancer

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// startServer answers one message on each connection, and returns its address.
func startServer(t *testing.T, network string, answer func(message string) string) string {
	address := map[string]string{"tcp": "127.0.0.1:0", "unix": socketPath(t)}[network]
	listener, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			message := make([]byte, 1000)
			n, _ := c.Read(message)
			io.WriteString(c, answer(string(message[:n])))
			c.Close()
		}
	}()
	return listener.Addr().String()
}

// socketPath is shorter than one in t.TempDir, which has the test's name.
func socketPath(t *testing.T) string {
	folder, err := os.MkdirTemp("", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	return filepath.Join(folder, "s")
}

func alwaysAnswer(text string) func(string) string { return func(string) string { return text } }

func TestCommand(t *testing.T) {
	var out strings.Builder
	socket := startServer(t, "unix", strings.ToUpper)
	code, err := Command().Run(t.Context(), []string{socket, "show info; show stat"}, helper.Stdio{Out: &out})
	if code != 0 || err != nil || out.String() != "SHOW INFO; SHOW STAT\n" {
		t.Errorf("exit %d, %v, %q", code, err, &out)
	}
	if _, err := Command().Run(t.Context(), []string{socketPath(t), "show info"}, helper.Stdio{Out: &out}); err == nil {
		t.Error("no error without HAProxy")
	}
}

// A busy HAProxy must not lose the addresses immediately, but the wait for it is limited.
func TestAFullQueueIsWaitedFor(t *testing.T) {
	path := socketPath(t)
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil || syscall.Bind(fd, &syscall.SockaddrUnix{Name: path}) != nil || syscall.Listen(fd, 0) != nil {
		t.Fatal("cannot listen", err)
	}
	defer syscall.Close(fd)
	for c, err := net.Dial("unix", path); err == nil; c, err = net.Dial("unix", path) {
		defer c.Close()
	}
	const timeout = 100 * time.Millisecond
	began := time.Now()
	if _, err := sendCommand(path, "show info", timeout); err == nil || time.Since(began) < timeout {
		t.Errorf("%v after %s", err, time.Since(began))
	}
}

func TestOnlyServersThatAreStillConfiguredAreSaved(t *testing.T) {
	const head = "1\n# be_id be_name\n"
	const config = "listen writes\n    server db1 10.0.0.1:5432 check port 8008\n" +
		"    server db2 [fd00::2]:5432 check port 8008 ssl\n"
	line := func(server, port, check, agent string) string {
		return "3 writes 1 " + server + " 2 0 1 1 7 15 3 4 6 0 0 0 - " + port + " - 0 " + check + " - - " + agent + "\n"
	}
	moved := line("db1 10.0.0.9", "5432", "8008", "0") + line("db1 10.0.0.1", "5433", "8008", "0") +
		line("db1 10.0.0.1", "5432", "800", "0") + line("db1 10.0.0.1", "5432", "8008", "0 more")
	state := head + line("db1 10.0.0.1", "5432", "8008", "7") + moved + line("db2 fd00::2", "5432", "8008", "0") + "\n"
	want := head + line("db1 10.0.0.1", "5432", "8008", "0") + line("db2 fd00::2", "5432", "8008", "0") + "\n"
	if got := stillConfigured(state, config); got != want {
		t.Errorf("saved is\n%s", got)
	}
	const bySocket = "listen writes\n    server db1 10.0.0.1:5432 check\n" +
		"backend primary-db2\n    server db2 [fd00::2]:5432 check port 8008\n"
	state = head + line("db1 10.0.0.1", "5432", "8008", "0") + line("db2 fd00::2", "5432", "8008", "0")
	if got := stillConfigured(state, bySocket); got != head+line("db1 10.0.0.1", "5432", "0", "0") {
		t.Errorf("with a check through a socket, saved is\n%s", got)
	}
}

func TestAnOldStateIsNotKept(t *testing.T) {
	file := filepath.Join(t.TempDir(), "servers")
	if err := os.WriteFile(file, []byte("1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := SaveState().Run(t.Context(), []string{socketPath(t), os.DevNull, file}, helper.Stdio{})
	if _, gone := os.Stat(file); err == nil || gone == nil {
		t.Errorf("%v, and the file: %v", err, gone)
	}
}

func TestAReloadEndsThePoolersWait(t *testing.T) {
	commands := make(chan string, 2)
	socket := startServer(t, "unix", func(command string) string {
		commands <- command
		return "9 pooled 4 no:leader 127.0.0.1 2\n"
	})
	args := []string{socket, os.DevNull, filepath.Join(t.TempDir(), "servers")}
	if _, err := SaveState().Run(t.Context(), args, helper.Stdio{}); err != nil || len(commands) != 2 {
		t.Fatalf("%d commands: %v", len(commands), err)
	}
	if _, last := <-commands, <-commands; last != "set server pooled/no:leader state maint\n" {
		t.Error(last)
	}
}
