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

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
)

// oneQuery matches a script that leaves no state in its session: variable assignments followed by a single query.
var oneQuery = regexp.MustCompile(`^(\\set [^\n]*\n)*\s*(SELECT|WITH)\s[^;\\]*;?\s*$`)

// maxSessionIdle is how long an idle session may be reused. It is short because the server may be restarted at any
// time.
const maxSessionIdle = time.Second

// sharedPsql is the psql process of a round. There is only one, so that querying many databases does not use many
// connections.
type sharedPsql struct {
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

// queryScript runs a read-only script. It reuses the psql session cached in ctx if possible, because starting psql
// costs more than most queries.
func (h *Host) queryScript(ctx context.Context, c modules.Command) (*modules.Result, error) {
	type key struct{}
	k, kept := rounds.Keep(ctx, key{}, func() (*sharedPsql, func()) {
		k := &sharedPsql{}
		return k, k.close
	})
	if !kept || ctx.Err() != nil || !k.mu.TryLock() {
		return h.runCommand(ctx, c)
	}
	defer k.mu.Unlock()
	if k.over || !oneQuery.Match(c.Stdin) {
		k.closeSession() // free our connection first: a server at max_connections may have only one reserved slot
		return h.runCommand(ctx, c)
	}
	bare := c
	bare.Stdin = nil
	if s := k.session; s == nil || s.command != commandKey(bare) || time.Since(s.used) > maxSessionIdle {
		k.closeSession()
		var err error
		if k.session, err = h.openPsql(bare); err != nil {
			return nil, err
		}
	}
	result, err := k.session.runScript(ctx, c)
	if err != nil {
		k.closeSession()
	}
	return result, err
}

func (k *sharedPsql) close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.over = true
	k.closeSession()
}

// closeSession lets psql disconnect cleanly; otherwise the server would log a lost connection.
func (k *sharedPsql) closeSession() {
	s := k.session
	if s == nil {
		return
	}
	k.session = nil
	_ = s.in.Close()
	defer time.AfterFunc(killGrace, s.stop).Stop()
	_ = s.wait()
	s.stop()
	_ = s.out.Close()
	s.files.close()
}

func (h *Host) openPsql(c modules.Command) (*psqlSession, error) {
	cmd, err := h.buildCmd(c)
	if err != nil {
		return nil, err
	}
	s := &psqlSession{command: commandKey(c)}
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
		ended <- runProcess(life, cmd, s.files)
		_, _ = stdin.Close(), stdout.Close()
	}()
	s.stop, s.wait = stop, sync.OnceValue(func() error { return <-ended })
	s.lines = bufio.NewReader(io.LimitReader(s.out, maxOutput))
	return s, nil
}

// runScript sends the script followed by an end marker, and returns psql's output up to that marker. On an error, psql
// exits without printing the marker.
func (s *psqlSession) runScript(ctx context.Context, c modules.Command) (*modules.Result, error) {
	deadline := cmp.Or(c.Deadline, modules.DefaultDeadline)
	bounded, cancel := gauge.WithTimeout(ctx, deadline, nil)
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
	_ = s.out.Close() // this also stops a psql that prints too much
	failed := cmp.Or(s.wait(), io.ErrUnexpectedEOF)
	stderr, _ := s.files.readTruncated(s.files.err)
	return commandResult(ctx, bounded, c, deadline, &modules.Result{Stdout: printed, Stderr: stderr}, failed)
}
