//go:build linux

package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/modules"
)

func shellCommand(text string, args ...string) modules.Command {
	return modules.Command{Argv: append([]string{"sh", "-c", text, "sh"}, args...)}
}

func TestExecKeepsArgumentsAsData(t *testing.T) {
	h, _ := newRootedHost(t)
	hostile := []string{"$(touch /x)", "`id`", "'", `"`, "two\nlines", "-rf", "", "a b", `\`, "*", "~"}
	result, err := h.Exec(context.Background(), modules.Command{Argv: append([]string{"printf", "%s\\0"}, hostile...)})
	if err != nil || string(result.Stdout) != strings.Join(hostile, "\x00")+"\x00" {
		t.Errorf("%q, %v", result.Stdout, err)
	}
}

func TestExecGivesASmallEnvironment(t *testing.T) {
	t.Setenv("PGPASSWORD", "of the operator")
	t.Setenv("HTTP_PROXY", "http://proxy")
	h, _ := newRootedHost(t)
	result, err := h.Exec(context.Background(), modules.Command{Argv: []string{"env"}, Env: []string{"X=1"}})
	want := "PATH=" + searchPath + "\nLANG=C.UTF-8\nDEBIAN_FRONTEND=noninteractive\nHOME=/root\nUSER=root\nLOGNAME=root\nX=1\n"
	if err != nil || string(result.Stdout) != want {
		t.Errorf("%s, %v", result.Stdout, err)
	}
}

// Several roles run the same query. Only a command that may change the host invalidates the cached result.
func TestQueryCachesFixedCommands(t *testing.T) {
	h, _ := newRootedHost(t)
	path := filepath.Join(t.TempDir(), "answer")
	ask := func(fixed bool) string {
		t.Helper()
		result, err := h.Query(t.Context(), modules.Command{Argv: []string{"head", "-c", "256", path}, Fixed: fixed})
		if err != nil {
			t.Fatal(err)
		}
		return string(result.Stdout)
	}
	put := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put("old")
	first := ask(true)
	put("new")
	if again, asked := ask(true), ask(false); first != "old" || again != "old" || asked != "new" {
		t.Errorf("%q, %q, %q", first, again, asked)
	}
	if _, err := h.Exec(t.Context(), modules.Command{Argv: []string{"true"}}); err != nil || ask(true) != "new" {
		t.Errorf("%v, %q", err, ask(true))
	}
}

func TestExecCarriesSecretsOnStdin(t *testing.T) {
	h, _ := newRootedHost(t)
	text := bytes.Repeat([]byte("secret\n"), 100000)
	c := modules.Command{Argv: []string{"cat"}, Stdin: text}
	result, err := h.Exec(context.Background(), c)
	if err != nil || !bytes.Equal(result.Stdout, text) {
		t.Errorf("%d bytes, %v", len(result.Stdout), err)
	}
}

// Some programs read their configuration only from a path. The user that the command runs as must be able to reopen the
// in-memory file.
func TestExecOpensStdinByItsPath(t *testing.T) {
	h, _ := newRootedHost(t)
	other := h.accounts.userName(uint32(cmp.Or(os.Geteuid(), 65534))) // root can switch to any user
	result, err := h.Exec(context.Background(), modules.Command{Argv: []string{"cat", "/dev/stdin"}, Stdin: []byte("secret"), User: other})
	if err != nil || string(result.Stdout) != "secret" {
		t.Errorf("%+v, %v", result, err)
	}
}

func TestExecFails(t *testing.T) {
	h, _ := newRootedHost(t)
	_, err := h.Exec(context.Background(), shellCommand("seq 1 30 >&2; exit 3"))
	var exit *modules.ExitError
	if !errors.As(err, &exit) || exit.Code != 3 || !strings.HasPrefix(exit.Stderr, "11\n") || !strings.HasSuffix(exit.Stderr, "\n30") {
		t.Errorf("%v", err)
	}
	_, err = h.Exec(context.Background(), shellCommand("echo only here; kill -9 $$"))
	if !errors.As(err, &exit) || exit.Code != 137 || exit.Stderr != "only here" {
		t.Errorf("%v", err)
	}
	_, err = h.Exec(context.Background(), modules.Command{Argv: []string{"no-such-program"}})
	if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "no-such-program is not installed") {
		t.Errorf("%v", err)
	}
}

func TestExecKeepsHeadAndTail(t *testing.T) {
	h, _ := newRootedHost(t)
	result, err := h.Exec(context.Background(), shellCommand("echo first; head -c 3000000 /dev/zero; echo last"))
	if err != nil {
		t.Fatal(err)
	}
	out := string(result.Stdout)
	if !strings.HasPrefix(out, "first\n") || !strings.HasSuffix(out, "last\n") ||
		!strings.Contains(out, "[1951435 bytes left out]") || len(out) > maxCaptured+100 {
		t.Errorf("%d bytes, begins %q, ends %q", len(out), out[:10], out[len(out)-10:])
	}
}

// SHOW CLIENTS prints more than 1 MiB for about 5,000 clients.
func TestTablesOfPgBouncersConsoleAreWhole(t *testing.T) {
	h, root := newRootedHost(t)
	const row, clients = "C,app,app,none,active,10.0.0.9,40000,10.0.0.21,6432\n", 50_000
	psql := filepath.Join(root, "psql")
	must(t, os.WriteFile(psql, []byte("#!/bin/sh\ncat <<END\n"+strings.Repeat(row, clients)+"END\n"), 0o755))
	result, err := h.Query(t.Context(), modules.Command{Argv: []string{
		psql, "-X", "-q", "-w", "--csv", "-h", "/run/pgbouncer", "-p", "6432", "-d", "pgbouncer", "-c", "SHOW CLIENTS",
	}})
	must(t, err)
	if got := strings.Count(string(result.Stdout), row); got != clients {
		t.Errorf("%d of %d rows", got, clients)
	}
}

func TestExecDoesNotWaitForADaemon(t *testing.T) {
	h, _ := newRootedHost(t)
	// The daemon outlives go test's timeout, so waiting for it would hang the test.
	result, err := h.Exec(context.Background(), shellCommand("setsid sleep 900 & echo $!"))
	must(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(result.Stdout)))
	must(t, err)
	must(t, unix.Kill(pid, unix.SIGKILL))
}

func TestExecKillsTheProcessGroup(t *testing.T) {
	h, root := newRootedHost(t)
	note := filepath.Join(root, "pid")
	c := shellCommand(`sleep 30 & echo $! > "$1"; wait`, note)
	c.Deadline = 500 * time.Millisecond
	_, err := h.Exec(context.Background(), c)
	if err == nil || !strings.Contains(err.Error(), "did not end within 500ms") {
		t.Error(err)
	}
	text, err := os.ReadFile(note)
	must(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	must(t, err)
	for range 100 {
		if hasExited(pid) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Error("a child of the command is still there")
}

// hasExited also counts a zombie, because a container may have no process that reaps it.
func hasExited(pid int) bool {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err != nil || strings.Contains(string(text), ") Z ")
}

func TestExecEndsWithItsContext(t *testing.T) {
	h, _ := newRootedHost(t)
	why := errors.New("the operator interrupted")
	ctx, cancel := context.WithCancelCause(context.Background())
	time.AfterFunc(50*time.Millisecond, func() { cancel(why) })
	if _, err := h.Exec(ctx, modules.Command{Argv: []string{"sleep", "30"}}); !errors.Is(err, why) {
		t.Error(err)
	}
	if _, err := h.Exec(ctx, modules.Command{Argv: []string{"true"}}); !errors.Is(err, why) {
		t.Error(err)
	}
}

func TestQueryRefusesWritingCommands(t *testing.T) {
	h, root := newRootedHost(t)
	_, err := h.Query(context.Background(), modules.Command{Argv: []string{"touch", filepath.Join(root, "x")}})
	if err == nil || !strings.Contains(err.Error(), "not a read-only command") {
		t.Error(err)
	}
	if result, err := h.Query(context.Background(), modules.Command{Argv: []string{"df", root}}); err != nil || len(result.Stdout) == 0 {
		t.Error(err)
	}
}

func TestQueryMakesAScriptsSessionReadOnly(t *testing.T) {
	h, root := newRootedHost(t)
	psql := filepath.Join(root, "psql")
	must(t, os.WriteFile(psql, []byte("#!/bin/sh\necho \"$PGOPTIONS\"; cat\n"), 0o755))
	c := modules.Script{Bin: psql, Text: "select 1;"}.Command()
	c.User = ""
	result, err := h.Query(context.Background(), c)
	must(t, err)
	const rest = " -c temp_file_limit=-1\nselect 1;\n"
	if !strings.HasSuffix(string(result.Stdout), " -c default_transaction_read_only=on"+rest) {
		t.Errorf("%s", result.Stdout)
	}
	result, err = h.Exec(context.Background(), c)
	must(t, err)
	if !strings.HasSuffix(string(result.Stdout), " -c default_transaction_read_only=off"+rest) {
		t.Errorf("%s", result.Stdout)
	}
}

func TestQueryCachesWithinARoundOnly(t *testing.T) {
	h, _ := newRootedHost(t)
	path := filepath.Join(t.TempDir(), "answer")
	ctx := rounds.Start(t.Context())
	ask := func(now string, recall bool) string {
		t.Helper()
		must(t, os.WriteFile(path, []byte(now), 0o600))
		result, err := h.Query(ctx, modules.Command{Argv: []string{"head", "-c", "256", path}, Recall: recall})
		must(t, err)
		return string(result.Stdout)
	}
	got := ask("a", true) + ask("b", true) + ask("c", false)
	rounds.End(ctx)
	if got += ask("d", true); got != "aacd" {
		t.Errorf("the answers are %q", got)
	}
}
