package logmerge

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/command/internal/window"
	"github.com/pgrun/pgrun/internal/hostcmd/logstream"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/modules/fake"
)

// The tests run in bubbles of synctest, whose clock starts at midnight of 2000-01-01.

// serve returns a host whose end of the tunnel is a function.
func serve(name string, end func(in *bufio.Reader, out io.Writer)) Host {
	return Host{Name: name, Cluster: "main", Open: func(context.Context) (io.ReadWriteCloser, error) {
		ours, theirs := net.Pipe()
		go func() {
			defer theirs.Close()
			in := bufio.NewReader(theirs)
			in.ReadString('\n')
			end(in, theirs)
		}()
		return ours, nil
	}}
}

type machine struct {
	*fake.Host
	isOff atomic.Bool
}

const logPath = "/var/log/postgresql/postgresql-Sat.json"

func newMachine() *machine {
	m := &machine{Host: fake.New()}
	m.Say("", "journalctl")
	m.Put(logPath, "")
	return m
}

func (m *machine) log(message string) {
	quoted, _ := json.Marshal(message)
	m.PutBack(logPath, m.Content(logPath)+fmt.Sprintf(`{"timestamp":"%s","pid":7,"error_severity":"LOG","message":%s}`+
		"\n", time.Now().UTC().Format("2006-01-02 15:04:05.000 MST"), quoted), time.Now())
	time.Sleep(100 * time.Millisecond)
}

// powerCut drops what a machine sends while it is off.
type powerCut struct {
	*machine
	out io.Writer
}

func (p powerCut) Write(data []byte) (int, error) {
	if p.isOff.Load() {
		return len(data), nil
	}
	return p.out.Write(data)
}

func (m *machine) asHost(name string) Host {
	host := serve(name, func(in *bufio.Reader, out io.Writer) {
		logstream.Serve(context.Background(), m, in, powerCut{m, out})
	})
	open := host.Open
	host.Open = func(ctx context.Context) (io.ReadWriteCloser, error) {
		if m.isOff.Load() {
			return nil, advice.KindUnreachable.Wrap(errors.New("no route")).Hint(advice.Say("start it"))
		}
		return open(ctx)
	}
	return host
}

// scripted returns a host whose clock is ahead, and which sends the given lines and then nothing.
func scripted(name string, ahead time.Duration, request *logstream.Request, lines ...string) Host {
	return serve(name, func(in *bufio.Reader, out io.Writer) {
		json.NewEncoder(out).Encode(logstream.Frame{Clock: time.Now().Add(ahead)})
		line, _ := in.ReadBytes('\n')
		json.Unmarshal(line, request)
		go io.WriteString(out, strings.Join(append(lines, ""), "\n"))
		io.Copy(io.Discard, in)
	})
}

// show returns stdout and stderr as one string, followed by the failures.
func show(ctx context.Context, format Format, follow bool, hosts ...Host) string {
	var text bytes.Buffer
	format.Zone = time.UTC
	w, _ := window.Parse("", "", time.Hour, time.Now())
	failures, err := Run(ctx, hosts, Options{Window: w, Follow: follow}, NewOutput(&text, &text, format))
	return fmt.Sprint(text.String(), failures, err)
}

func expect(t *testing.T, got string, want ...string) {
	t.Helper()
	if got != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}
}

func TestHostsAreMergedAndOneThatIsDownIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, off := newMachine(), newMachine(), newMachine()
		off.isOff.Store(true)
		two.log("a")
		one.log("b \x1b[2J\x1b]0;title\a\u202ered\r2000-01-01T00:00:00.000Z db2 forged")
		two.log("c")
		hosts := []Host{one.asHost("db1"), two.asHost("db2"), off.asHost("backup1")}
		expect(t, show(t.Context(), Format{}, false, hosts...),
			"warning: backup1: cannot read its logs: no route; start it",
			"2000-01-01T00:00:00.000Z db2     postgres   [7] LOG: a",
			"2000-01-01T00:00:00.100Z db1     postgres   [7] LOG: b red",
			"    2000-01-01T00:00:00.000Z db2 forged",
			"2000-01-01T00:00:00.200Z db2     postgres   [7] LOG: c",
			"warning: lines of backup1 are missing", "map[unreachable:true] <nil>")
		expect(t, show(t.Context(), Format{JSON: true}, false, hosts[0]),
			`{"event":"log","host":"db1","cluster":"main","time":"2000-01-01T00:00:00.1Z","service":"postgres",`+
				`"level":"info","text":"[7] LOG: b red\n2000-01-01T00:00:00.000Z db2 forged","source":"`+logPath+`"}`,
			"map[] <nil>")
	})
}

func TestAClockThatDiffersIsNamedAndMovesAnAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var request logstream.Request
		const end = `{"caught_up":true}`
		expect(t, show(t.Context(), Format{}, false, scripted("db1", -2*time.Hour, &request, end),
			scripted("db2", 900*time.Millisecond, new(logstream.Request), end)),
			"warning: db1: its clock is 2h0m0s behind this machine's, so its lines may appear too early",
			"no lines since 1999-12-31T23:00:00Z; -v adds routine lines", "map[] <nil>")
		if want := time.Now().Add(-3 * time.Hour); !request.Query.Since.Equal(want) {
			t.Errorf("db1 is queried since %s, want %s", request.Query.Since, want)
		}
	})
}

func TestABrokenHostCostsOnlyItsOwnLines(t *testing.T) {
	const invalid = "the host sends what pgrun never does: check whether it is compromised"
	entry := `{"entry":{"service":"%s","level":"info","text":"%s"}}`
	for line, want := range map[string]string{
		"{}":                                 "no response for 45s",
		"not JSON":                           invalid,
		strings.Repeat("x", 1<<20):           invalid,
		fmt.Sprintf(entry, `\u001b[2J`, "x"): invalid,
		fmt.Sprintf(entry, "etcd", strings.Repeat("x", hostlog.MaxText+1)): invalid,
	} {
		synctest.Test(t, func(t *testing.T) {
			healthy := newMachine()
			healthy.log("a")
			expect(t, show(t.Context(), Format{}, false, scripted("db1", 0, new(logstream.Request), line),
				healthy.asHost("db2")),
				"warning: db1: cannot read its logs: "+want, "2000-01-01T00:00:00.000Z db2 postgres   [7] LOG: a",
				"warning: lines of db1 are missing", "map[unreachable:true] <nil>")
		})
	}
}

func TestALogThatCannotBeReadIsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.Fail(1, "Bad\nmessage", "journalctl")
		expect(t, show(t.Context(), Format{}, false, m.asHost("db1")),
			"warning: db1: cannot read journald's log: Bad message", "map[failed:true] <nil>")
	})
}

func TestFollowOutlivesAHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two := newMachine(), newMachine()
		one.log("a")
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer cancel()
			time.Sleep(2 * time.Second)
			two.log("b")
			one.log("c")
			time.Sleep(3 * time.Second)
			one.isOff.Store(true)
			one.log("unseen")
			two.log("d")
			time.Sleep(time.Minute)
			one.isOff.Store(false)
			time.Sleep(time.Minute)
		}()
		expect(t, show(ctx, Format{}, true, one.asHost("db1"), two.asHost("db2")),
			"2000-01-01T00:00:00.000Z db1 postgres   [7] LOG: a",
			"2000-01-01T00:00:02.100Z db2 postgres   [7] LOG: b",
			"2000-01-01T00:00:02.200Z db1 postgres   [7] LOG: c",
			"2000-01-01T00:00:05.400Z db2 postgres   [7] LOG: d",
			"warning: db1: cannot read its logs: no response for 10s; pgrun keeps trying",
			"warning: db1: it responds again; what it has logged meanwhile follows",
			"2000-01-01T00:00:05.300Z db1 postgres   [7] LOG: unseen", "map[unreachable:true] <nil>")
	})
}

// bufferedLink takes whatever a host sends, as SSH does within its window.
type bufferedLink struct {
	queue chan []byte
	bytes atomic.Int64
}

func (l *bufferedLink) Write(data []byte) (int, error) {
	l.bytes.Add(int64(len(data)))
	l.queue <- bytes.Clone(data)
	return len(data), nil
}

func TestAStalledOutputStopsTheHostAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lines = 3000
		m, link := newMachine(), &bufferedLink{queue: make(chan []byte, lines)}
		m.log(strings.Repeat("x", 5000))
		m.PutBack(logPath, strings.Repeat(m.Content(logPath), lines), time.Now())
		host := serve("db1", func(in *bufio.Reader, out io.Writer) {
			go func() {
				defer close(link.queue)
				logstream.Serve(context.Background(), m, in, link)
			}()
			for data := range link.queue {
				out.Write(data)
			}
		})
		pager, stdout := io.Pipe()
		go func() {
			_, err := Run(t.Context(), []Host{host}, Options{}, NewOutput(stdout, stdout, Format{JSON: true}))
			stdout.CloseWithError(err)
		}()
		time.Sleep(time.Hour)
		if sent := link.bytes.Load(); sent > totalWindow+1<<20 {
			t.Errorf("the host has sent %d bytes that nobody reads", sent)
		}
		text, err := io.ReadAll(pager)
		if got := bytes.Count(text, []byte(`"event":"log"`)); got != lines || err != nil {
			t.Errorf("got %d of %d lines: %v", got, lines, err)
		}
	})
}
