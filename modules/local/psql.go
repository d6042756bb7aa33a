//go:build linux

package local

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"os"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
)

// oneQuery matches a script that leaves nothing in its session: variables, and one query.
var oneQuery = regexp.MustCompile(`^(\\set [^\n]*\n)*\s*(SELECT|WITH)\s[^;\\]*;?\s*$`)

// idleSession is how long a kept session is trusted to be alive: others may restart its server.
const idleSession = time.Second

// keptPsql is the psql of a round. There is one, so that many databases do not take many connections.
type keptPsql struct {
	mu      sync.Mutex
	session *psqlSession
	over    bool
}

// psqlSession is a running psql that reads its scripts from a pipe.
type psqlSession struct {
	command string // without the script
	used    time.Time
	files   *streams
	in, out *os.File
	lines   *bufio.Reader
	stop    context.CancelFunc
	wait    func() error
}

// queryScript runs a read-only script, in the round's psql if it can: a new one costs more than most queries.
func (h *Host) queryScript(ctx context.Context, c modules.Command) (*modules.Result, error) {
	type key struct{}
	k, kept := modules.Keep(ctx, key{}, func() (*keptPsql, func()) {
		k := &keptPsql{}
		return k, k.end
	})
	if !kept || ctx.Err() != nil || !k.mu.TryLock() {
		return h.exec(ctx, c)
	}
	defer k.mu.Unlock()
	if k.over || !oneQuery.Match(c.Stdin) {
		k.drop() // a full server may have only one reserved connection
		return h.exec(ctx, c)
	}
	bare := c
	bare.Stdin = nil
	if s := k.session; s == nil || s.command != question(bare) || time.Since(s.used) > idleSession {
		k.drop()
		var err error
		if k.session, err = h.openPsql(bare); err != nil {
			return nil, err
		}
	}
	result, err := k.session.ask(ctx, c)
	if err != nil {
		k.drop()
	}
	return result, err
}

func (k *keptPsql) end() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.over = true
	k.drop()
}

// drop lets psql say goodbye to the server, which would log a lost connection otherwise.
func (k *keptPsql) drop() {
	s := k.session
	if s == nil {
		return
	}
	k.session = nil
	_ = s.in.Close()
	defer time.AfterFunc(grace, s.stop).Stop()
	_ = s.wait()
	s.stop()
	_ = s.out.Close()
	s.files.close()
}

func (h *Host) openPsql(c modules.Command) (*psqlSession, error) {
	cmd, err := h.command(c)
	if err != nil {
		return nil, err
	}
	s := &psqlSession{command: question(c)}
	if s.files, err = openStreams(c); err != nil {
		return nil, err
	}
	var stdin, stdout *os.File
	if stdin, s.in, err = os.Pipe(); err == nil {
		s.out, stdout, err = os.Pipe()
	}
	if err != nil {
		_, _ = stdin.Close(), s.in.Close()
		s.files.close()
		return nil, err
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, s.files.err
	life, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- run(life, cmd, s.files)
		_, _ = stdin.Close(), stdout.Close()
	}()
	s.stop, s.wait = stop, sync.OnceValue(func() error { return <-ended })
	s.lines = bufio.NewReader(io.LimitReader(s.out, mostOutput))
	return s, nil
}

// ask returns what psql prints up to a mark behind the script. After an error psql ends without the mark.
func (s *psqlSession) ask(ctx context.Context, c modules.Command) (*modules.Result, error) {
	deadline := cmp.Or(c.Deadline, modules.DefaultDeadline)
	bounded, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	defer context.AfterFunc(bounded, s.stop)()
	mark := rand.Text() + "\n"
	go func() { _, _ = s.in.WriteString(string(c.Stdin) + "\n;\n\\echo " + mark) }()
	var printed []byte
	for {
		line, err := s.lines.ReadBytes('\n')
		printed = append(printed, line...)
		if err != nil {
			break
		}
		if answer, whole := bytes.CutSuffix(printed, []byte(mark)); whole {
			s.used = time.Now()
			return &modules.Result{Stdout: answer}, nil
		}
	}
	_ = s.out.Close() // a psql that prints too much ends by that
	failed := cmp.Or(s.wait(), io.ErrUnexpectedEOF)
	stderr, _ := s.files.kept(s.files.err)
	return finish(ctx, bounded, c, deadline, &modules.Result{Stdout: printed, Stderr: stderr}, failed)
}
