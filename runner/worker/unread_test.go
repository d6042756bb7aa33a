package worker

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// failingReader fails whatever it is asked.
type failingReader struct {
	modules.Reader
	err error
}

func (r failingReader) ReadFile(context.Context, string, int64) ([]byte, error) { return nil, r.err }
func (r failingReader) Unit(context.Context, string) (*modules.Unit, error)     { return nil, r.err }

func (r failingReader) Query(context.Context, modules.Command) (*modules.Result, error) {
	return nil, r.err
}

func (r failingReader) Get(context.Context, modules.Request) (*modules.Response, error) {
	return nil, r.err
}

func failRead(ctx context.Context, r modules.Reader, how string) (err error) {
	switch how {
	case "file":
		_, err = r.ReadFile(ctx, "/file", 0)
	case "unit":
		_, err = r.Unit(ctx, "patroni")
	case "query":
		_, err = r.Query(ctx, modules.Command{})
	default:
		_, err = r.Get(ctx, modules.Request{})
	}
	return err
}

func failOpen(errno syscall.Errno) error { return &fs.PathError{Op: "open", Path: "/key", Err: errno} }

func TestWhatWasNotReadIsUnknown(t *testing.T) {
	dial := func(network string, errno syscall.Errno) error {
		return &net.OpError{Op: "dial", Net: network, Err: errno}
	}
	denied := &modules.ExitError{Code: 1, Stderr: "could not open: Permission denied"}
	for name, c := range map[string]struct {
		how               string
		err               error
		isRoot, isUnknown bool
	}{
		"a key that the user may not read":   {"get", failOpen(syscall.EACCES), false, true},
		"a key that is missing":              {"get", failOpen(syscall.ENOENT), true, true},
		"a socket that the user may not use": {"get", dial("unix", syscall.EACCES), false, true},
		"no file descriptors":                {"get", dial("tcp", syscall.EMFILE), true, true},
		"a file that the user may not read":  {"file", failOpen(syscall.EACCES), false, true},
		"a change of user":                   {"query", failOpen(syscall.EPERM), false, true},
		"a program that lacks rights":        {"query", denied, false, true},
		"no more processes":                  {"query", failOpen(syscall.EAGAIN), true, true},
		"no systemd":                         {"unit", fs.ErrClosed, true, true},

		"a refused connection":               {"get", dial("tcp", syscall.ECONNREFUSED), false, false},
		"a firewall":                         {"get", dial("tcp", syscall.EACCES), false, false},
		"a full backlog":                     {"get", dial("unix", syscall.EAGAIN), true, false},
		"no response":                        {"get", &neterr.NoAnswerError{}, true, false},
		"a file that is missing":             {"file", failOpen(syscall.ENOENT), false, false},
		"files that the service cannot read": {"query", denied, true, false},
		"a file that root may not read":      {"file", failOpen(syscall.EACCES), true, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := &watchedReader{Reader: failingReader{err: c.err}, isRoot: c.isRoot}
			var status runner.Status
			guess := fmt.Sprintf("it does not respond (%v): restart it", failRead(t.Context(), r, c.how))
			status.AddFindings(runner.Finding{Kind: runner.FaultDown, Broken: true,
				Problem: advice.Problem{What: advice.Say(guess)}})
			record.Add(&status, observed.Etcd{})
			got := r.conclude(&status, nil)
			switch f := got[0]; {
			case len(got) != 1:
				t.Errorf("findings: %+v", got)
			case !c.isUnknown && (f.String() != guess || len(status.Records) != 1):
				t.Errorf("the role's finding became %+v, with the records %v", f, status.Records)
			case c.isUnknown && (f.Kind != runner.FaultUnknown || f.Broken || len(status.Records) > 0 ||
				strings.Contains(f.String(), "restart") || !strings.Contains(f.String(), c.err.Error())):
				t.Errorf("got %+v, with the records %v", f, status.Records)
			}
		})
	}
}

func TestIgnoredDenialIsNotHealthy(t *testing.T) {
	r := &watchedReader{Reader: failingReader{err: failOpen(syscall.EACCES)}}
	_ = failRead(t.Context(), r, "file")
	if got := r.conclude(&runner.Status{}, nil); len(got) != 1 || !strings.Contains(got[0].String(), "needs root") {
		t.Errorf("findings: %+v", got)
	}
}

func TestUnreadableFileKeepsOtherFindings(t *testing.T) {
	r := &watchedReader{Reader: failingReader{err: failOpen(syscall.EIO)}, isRoot: true}
	err := runner.Finding{Broken: true}.Wrap(fmt.Errorf("cannot check: %w", failRead(t.Context(), r, "file")))
	got := r.conclude(&runner.Status{Findings: []runner.Finding{{Problem: advice.Problem{What: advice.Say("the disk is " +
		"full")}}}}, err)
	if len(got) != 2 || got[0].String() != "the disk is full" || got[1].Kind != runner.FaultUnknown || got[1].Broken {
		t.Errorf("findings: %+v", got)
	}
}

func TestStoppedUnitStaysDown(t *testing.T) {
	r := &watchedReader{Reader: failingReader{err: failOpen(syscall.EACCES)}}
	_ = failRead(t.Context(), r, "file")
	var status runner.Status
	record.Add(&status, observed.DownUnit{Name: "etcd"})
	status.AddFindings(runner.Finding{Kind: runner.FaultDown, Problem: advice.Problem{What: advice.Say("inactive")}},
		runner.Finding{Kind: runner.FaultCause, Problem: advice.Problem{What: advice.Say("no data")}})
	if got := r.conclude(&status, nil); len(got) != 1 || got[0].String() != "inactive" {
		t.Errorf("findings: %+v", got)
	}
}

func TestIgnoredRejectionIsNotHealthy(t *testing.T) {
	const local = `psql: error: connection to server on socket "/run/postgresql/.s.PGSQL.5432" failed: FATAL:  `
	for stderr, want := range map[string]int{
		local + `pg_hba.conf rejects connection for host "[local]", user "postgres", database "app"`: 1,
		local + `database "app" does not exist`:                                                      0,
	} {
		r := &watchedReader{Reader: failingReader{err: &modules.ExitError{Code: 2, Stderr: stderr}}, isRoot: true}
		_ = failRead(t.Context(), r, "query")
		if got := r.conclude(&runner.Status{}, nil); len(got) != want {
			t.Errorf("%s: %+v", stderr, got)
		}
	}
}
