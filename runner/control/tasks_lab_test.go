package control

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/run/local"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/worker"
)

const plainHosts = "[dbs]\na n=1\nb n=2\nc n=3\n"

// taskLab runs a directory's site.yml on in-process workers, against this machine.
type taskLab struct {
	*lab
	dir      string
	sent     map[string]*bytes.Buffer // the frames that each host got
	warnings []config.Problem
}

// newTaskLab takes the files as pairs of name and content. DIR stands for their directory.
func newTaskLab(t *testing.T, files ...string) *taskLab {
	t.Helper()
	l := &taskLab{lab: newLab(t), dir: t.TempDir(), sent: map[string]*bytes.Buffer{}}
	files = append([]string{"hosts", plainHosts}, files...)
	for i := 0; i < len(files); i += 2 {
		path, text := filepath.Join(l.dir, files[i]), strings.ReplaceAll(files[i+1], "DIR", l.dir)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

type lockedWriter struct {
	*sync.Mutex
	io.Writer
}

func (w lockedWriter) Write(b []byte) (int, error) {
	w.Lock()
	defer w.Unlock()
	return w.Writer.Write(b)
}

func (l *taskLab) Open(ctx context.Context, _ inventory.Connection, host string) (Stream, error) {
	requests, in := io.Pipe()
	out, replies := io.Pipe()
	done, machine := make(chan struct{}), local.New(local.Options{})
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sent[host] == nil {
		l.sent[host] = &bytes.Buffer{}
	}
	heard := io.TeeReader(requests, lockedWriter{&l.mu, l.sent[host]})
	w := worker.Worker{Registry: l.registry(), Host: machine, LockPath: filepath.Join(l.lock, host)}
	go func() {
		defer close(done)
		_ = w.Serve(context.WithoutCancel(ctx), heard, replies)
		_ = errors.Join(replies.Close(), machine.Close())
	}()
	return &pipes{in: in, out: out, done: done}, nil
}

func (l *taskLab) plan(adjust func(*Options), extra ...string) (*Plan, error) {
	problems := &config.Problems{}
	o := Options{Registry: l.registry(), Problems: problems, Transport: l}
	o.Inventory = inventory.LoadBeside(l.dir, []string{filepath.Join(l.dir, "hosts")}, extra, problems)
	with := playbooks.Options{Own: o.Registry.Names()}
	o.Playbook = playbooks.LoadWith(filepath.Join(l.dir, "site.yml"), with, o.Inventory.Files, problems)
	if adjust != nil {
		adjust(&o)
	}
	plan, err := Prepare(l.t.Context(), o)
	l.warnings = problems.Warnings()
	return plan, err
}

func (l *taskLab) play(adjust func(*Options), extra ...string) Summary {
	l.t.Helper()
	plan, err := l.plan(adjust, extra...)
	if err != nil {
		l.t.Fatal(err)
	}
	return Run(l.ctx, plan, Operator{Stop: l.stop, Report: func(e runner.Event) { l.events = append(l.events, e) }})
}

// outputOf returns the messages of a host's tasks, and its failures prefixed with !.
func (l *taskLab) outputOf(host string) string {
	var said []string
	for _, e := range l.events {
		switch {
		case e.Host != host:
		case e.Failure != nil:
			said = append(said, "!"+e.Failure.Error())
		case e.Output != "":
			said = append(said, e.Output)
		}
	}
	return strings.ReplaceAll(strings.Join(said, " | "), l.dir+"/", "")
}

// sentTo returns the bodies that a host was sent, and how many of them were requests and answers.
func (l *taskLab) sentTo(host string) (bodies string, requests, answers int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	conn := wire.New[wire.Reply, wire.Request](bytes.NewReader(l.sent[host].Bytes()), io.Discard)
	for {
		r, err := conn.Receive()
		if err != nil {
			return bodies, requests, answers
		}
		bodies += string(r.More) + string(r.Body)
		if r.Tasks {
			requests++
		}
		if r.Answer != nil {
			answers++
		}
	}
}

// onAll builds a playbook for all hosts from unindented tasks.
func onAll(tasks string) string {
	return "- hosts: all\n  gather_facts: false\n  tasks:\n  " + strings.ReplaceAll(strings.TrimSpace(tasks), "\n", "\n  ")
}
