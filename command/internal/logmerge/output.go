package logmerge

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/runner"
)

// Format says how entries are written.
type Format struct {
	JSON  bool
	Color bool
	Zone  *time.Location // of the times in text
}

// Output writes entries and notices. Whatever comes from a host is cleaned here.
type Output struct {
	format    Format
	stdout    *bufio.Writer
	stderr    io.Writer
	hostWidth int
	err       error // the first error of stdout

	hasEntries bool
	failures   map[advice.Kind]bool
	incomplete []string // hosts
}

// NewOutput returns an output. In text, notices go to stderr.
func NewOutput(stdout, stderr io.Writer, format Format) *Output {
	return &Output{
		format: format, stdout: bufio.NewWriterSize(stdout, 32<<10), stderr: stderr, failures: map[advice.Kind]bool{},
	}
}

// timeLayout is one word, which --since and --until accept.
const timeLayout = "2006-01-02T15:04:05.000Z07:00"

// origin begins each line of JSON.
type origin struct {
	Event   string `json:"event"`
	Host    string `json:"host"`
	Cluster string `json:"cluster"`
}

type entryLine struct {
	origin
	hostlog.Entry
}

type noticeLine struct {
	origin
	Why  string      `json:"why"`
	Kind advice.Kind `json:"kind,omitempty"`
}

func (o *Output) write(m message) {
	if m.entry != nil {
		o.writeEntry(m.host, *m.entry)
		return
	}
	if m.failure != "" {
		if o.failures[m.failure] = true; !slices.Contains(o.incomplete, m.host.Name) {
			o.incomplete = append(o.incomplete, m.host.Name)
		}
	}
	why := strings.Join(strings.Fields(report.Clean(runner.Event{Why: m.notice}).Why), " ")
	if o.format.JSON {
		o.writeJSON(noticeLine{origin{"warning", m.host.Name, m.host.Cluster}, why, m.failure})
	} else if o.flush() == nil {
		fmt.Fprintf(o.stderr, "warning: %s: %s\n", m.host.Name, why)
	}
}

func (o *Output) writeEntry(host *Host, e hostlog.Entry) {
	cleaned := report.Clean(runner.Event{Why: e.Text, Step: e.Source})
	e.Text, e.Source, o.hasEntries = cleaned.Why, cleaned.Step, true
	if o.format.JSON {
		o.writeJSON(entryLine{origin{"log", host.Name, host.Cluster}, e})
		return
	}
	// Further lines are indented, so that a client cannot forge an entry with a newline in its statement.
	text := strings.ReplaceAll(strings.TrimRight(e.Text, "\n"), "\n", "\n    ")
	if e.Untimed {
		text = "(time estimated) " + text
	}
	_, err := fmt.Fprintf(o.stdout, "%s %-*s %-*s %s\n", e.Time.In(o.format.Zone).Format(timeLayout), o.hostWidth,
		host.Name, len(hostlog.PgBackRest), e.Service, o.paint(text, e.Level))
	o.err = cmp.Or(o.err, err)
}

func (o *Output) paint(text string, level hostlog.Level) string {
	switch {
	case o.format.Color && level == hostlog.Error:
		return "\x1b[31m" + text + "\x1b[0m"
	case o.format.Color && level == hostlog.Warning:
		return "\x1b[33m" + text + "\x1b[0m"
	}
	return text
}

func (o *Output) writeJSON(line any) {
	encoder := json.NewEncoder(o.stdout)
	encoder.SetEscapeHTML(false)
	o.err = cmp.Or(o.err, encoder.Encode(line))
}

func (o *Output) flush() error {
	o.err = cmp.Or(o.err, o.stdout.Flush())
	return o.err
}

// finish explains an empty result, and repeats which hosts are missing, since their warnings have scrolled away.
func (o *Output) finish(options Options, hosts int) error {
	if err := o.flush(); err != nil || o.format.JSON {
		return err
	}
	if o.hasEntries && len(o.incomplete) > 0 {
		fmt.Fprintf(o.stderr, "warning: lines of %s are missing\n", strings.Join(o.incomplete, ", "))
	}
	if o.hasEntries || len(o.incomplete) == hosts {
		return nil
	}
	span := "since " + options.Window.Since.In(o.format.Zone).Format(time.RFC3339)
	if until := options.Window.Until; !until.IsZero() {
		span += " and until " + until.In(o.format.Zone).Format(time.RFC3339)
	}
	if !options.Routine {
		span += "; -v adds routine lines"
	}
	fmt.Fprintln(o.stderr, "no lines", span)
	return nil
}
