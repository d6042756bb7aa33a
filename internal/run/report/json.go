package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// JSON writes each event as a line.
func JSON(w io.Writer) Reporter { return newJSONWriter(w) }

// Log appends each event with a timestamp to a file. Only the owner can read the file, because it contains all diffs.
func Log(path string) (Reporter, error) {
	f, err := openLog(path)
	if err != nil {
		return nil, fmt.Errorf("log file: %w", err)
	}
	l := newJSONWriter(f)
	l.log, l.gaugedAt = f, map[string]time.Time{}
	return l, nil
}

func newJSONWriter(w io.Writer) *jsonWriter {
	l := &jsonWriter{encoder: json.NewEncoder(w)}
	l.encoder.SetEscapeHTML(false) // keeps "->" unescaped, so that the output is searchable
	return l
}

// openLog opens the log file. It restricts an existing regular file to its owner, but does not change the mode of a
// device or pipe. It does not follow a symbolic link, which could point to any file.
func openLog(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND|syscall.O_NOFOLLOW, 0o600)
	if errors.Is(err, syscall.ELOOP) {
		return nil, fmt.Errorf("%s is a symbolic link: name the file itself", path)
	}
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && info.Mode().IsRegular() && info.Mode().Perm() != 0o600 {
		err = f.Chmod(0o600)
	}
	if err != nil {
		_ = f.Close() // nothing was written
		return nil, fmt.Errorf("cannot restrict the file to its owner: %w", err)
	}
	return f, nil
}

type stampedEvent struct {
	Time string `json:"time,omitempty"`
	runner.Event
	Failure *exportedFailure `json:"failure,omitempty"`

	// Only a fault has these fields.
	Code     fault.Code       `json:"code,omitempty"`
	Object   string           `json:"object,omitempty"`
	Commands []advisedCommand `json:"commands,omitempty"`
	Query    string           `json:"query,omitempty"`
	Headline string           `json:"headline,omitempty"`
	Detail   string           `json:"detail,omitempty"`
}

// advisedCommand is a command of pgrun, which has Args, or one for the shell of a Host.
type advisedCommand struct {
	Command string   `json:"command"`
	Args    []string `json:"args,omitempty"`
	Host    string   `json:"host,omitempty"`
}

// exportedFailure is a failure as scripts read it. A refusal has What, Why and Next, which repeat Error in parts.
type exportedFailure struct {
	Kind   advice.Kind `json:"kind"`
	Error  string      `json:"error"`
	Argv   []string    `json:"argv,omitempty"`
	Code   int         `json:"code,omitempty"`
	Output string      `json:"output,omitempty"`
	Hint   string      `json:"hint,omitempty"`
	What   string      `json:"what,omitempty"`
	Why    string      `json:"why,omitempty"`
	Next   []string    `json:"next,omitempty"`
}

func exportFailure(f *runner.Failure) *exportedFailure {
	if f == nil {
		return nil
	}
	exported := &exportedFailure{Kind: f.Kind, Error: f.Error(), Argv: f.Argv, Code: f.Code, Output: f.Output}
	if f.Kind == advice.KindRefused {
		exported.What, exported.Why, exported.Next = f.What.String(), f.Why.String(), lists.Map(f.Steps, advice.Text.String)
	} else {
		exported.Hint = f.Advice().String()
	}
	return exported
}

// exportEvent replaces an event's finding and failure, whose format is internal, by what scripts may rely on.
func exportEvent(e runner.Event) stampedEvent {
	f := e.Finding
	exported := stampedEvent{Event: e, Failure: exportFailure(e.Failure), Code: f.Code, Object: f.Object, Query: f.Query}
	exported.Finding = runner.Finding{}
	if f.Code == "" {
		return exported
	}
	shown := splitFault(e)
	exported.Headline, exported.Detail = shown.headline, shown.detail
	for _, part := range f.Text() {
		if len(part.Args) > 0 || part.Host != "" {
			exported.Commands = append(exported.Commands, advisedCommand{part.CommandLine(), part.Args, part.Host})
		}
	}
	return exported
}

// jsonWriter writes events as JSON lines. It keeps the first error for Close: a full disk must not stop a run, but the
// operator must learn that events are missing.
type jsonWriter struct {
	mu       sync.Mutex
	encoder  *json.Encoder
	log      *os.File // set by Log, which adds timestamps
	err      error
	gaugedAt map[string]time.Time // by host: when the log last got a reading of the running step
}

// isDueInLog thins the readings of a step out to one a minute.
func (l *jsonWriter) isDueInLog(e runner.Event) bool {
	switch {
	case e.Event != runner.EventStart || e.Figures == nil:
		delete(l.gaugedAt, e.Host)
	case time.Since(l.gaugedAt[e.Host]) < maxHeartbeat:
		return false
	default:
		l.gaugedAt[e.Host] = time.Now()
	}
	return true
}

func (l *jsonWriter) Event(e runner.Event) {
	if e.Event == runner.EventRecord {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	stamped := exportEvent(Clean(e))
	if l.log != nil {
		if !l.isDueInLog(e) {
			return
		}
		stamped.Time = time.Now().UTC().Format("2006-01-02T15:04:05.000Z")
	}
	if err := l.encoder.Encode(stamped); err != nil && l.err == nil {
		l.err = fmt.Errorf("cannot write events: %w", err)
	}
}

func (l *jsonWriter) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.log != nil {
		if err := l.log.Close(); err != nil && l.err == nil {
			l.err = fmt.Errorf("cannot close the log file: %w", err)
		}
	}
	return l.err
}
