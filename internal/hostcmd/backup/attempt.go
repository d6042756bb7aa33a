package backup

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
)

// noProtocolTimeout is the longest that pgBackRest accepts. Its timeouts are fixed, and end work that moves.
const noProtocolTimeout = "--protocol-timeout=604800"

// attempt is one run of `pgbackrest backup` or `pgbackrest expire`.
type attempt struct {
	host
	repository int
	log        *console
	phases     chan phase // as they begin
}

func (b *attempt) takeBackup(ctx context.Context, kind, from string) error {
	return b.run(ctx, b.newPhase("start", readIOPulse), []string{
		"backup", verboseOption, noProtocolTimeout, "--db-timeout=604000", "--archive-timeout=86400", "--no-expire-auto",
		"--type=" + kind,
	}, from)
}

// run runs pgBackRest, and ends it if one of its phases stands still.
func (b *attempt) run(ctx context.Context, first *phase, command []string, options ...string) error {
	running, kill := context.WithCancel(ctx)
	defer kill()
	b.phases = make(chan phase)
	b.log = &console{out: b.Out, onInfo: func(message string) { b.enterPhase(running, b.findPhase(message)) }}
	c := b.newCommand(running, slices.Concat([]string{"pgbackrest"}, command,
		[]string{"--stanza=" + b.Stanza, "--repo=" + strconv.Itoa(b.repository)}, options)...)
	c.Stdout = b.log
	exited := make(chan error, 1)
	go func() {
		exited <- c.Run()
		b.enterPhase(running, &phase{})
	}()
	standstill := b.followPhases(ctx, *first)
	kill()
	failure := <-exited
	return cmp.Or(standstill, failure)
}

// enterPhase does nothing for nil. The zero phase ends the backup.
func (b *attempt) enterPhase(ctx context.Context, next *phase) {
	if next == nil {
		return
	}
	select {
	case b.phases <- *next:
	case <-ctx.Done():
	}
}

func (b *attempt) followPhases(ctx context.Context, current phase) error {
	for current.read != nil {
		var next phase
		if err := current.watch(ctx, func(ctx context.Context) error {
			select {
			case next = <-b.phases:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}); err != nil {
			return err
		}
		current = next
	}
	return nil
}

func (b *attempt) newPhase(name string, read phaseGauge) *phase {
	what := "backup to " + b.Repositories[b.repository] + " (" + name + ")"
	return &phase{what: what, read: read, explain: b.log.quoteLast}
}

var archiveCheck = regexp.MustCompile(`^check archive for .* ([0-9A-F]{24})(?::([0-9A-F]{24}))?$`)

// findPhase returns the phase that a message of pgBackRest begins, or nil.
func (b *attempt) findPhase(message string) (p *phase) {
	switch segments := archiveCheck.FindStringSubmatch(message); {
	case strings.Contains(message, "backup begins after"):
		p = b.newPhase("checkpoint", readUnlessHeld)
	case strings.HasPrefix(message, "wait for replay"):
		// pgBackRest asks ten times a second while the replay moves, and ever more seldom while it does not.
		p = b.newPhase("wait for the replica", readIOPulse)
	case strings.HasPrefix(message, "backup start archive"), strings.HasPrefix(message, "replay on the standby"):
		p = b.newPhase("files", b.log.readCopy)
	case strings.Contains(message, "backup stop and wait"):
		p = b.newPhase("end", readIOPulse)
	case strings.HasPrefix(message, "new backup label"):
		p = b.newPhase("end", readCPUPulse)
	case segments != nil && segments[2] == "": // before the files, so a broken archiver can fail it early
		p = b.newArchivePhase("wait for earlier WAL", segments[1], segments[1], b.newPhase("files", b.log.readCopy))
		p.timeout = repo.MaxArchiverSilence
	case segments != nil:
		p = b.newArchivePhase("wait for its WAL", segments[1], segments[2], b.newPhase("end", readCPUPulse))
	}
	return p
}

// readUnlessHeld is the gauge of work that no other host can see. pgBackRest fails by itself if it loses the server or
// its host.
func readUnlessHeld(ctx context.Context, a *activity) (gauge.Reading, error) {
	if a.findCause() != "" {
		return gauge.Reading{}, nil
	}
	return readClock(ctx, a)
}

// newArchivePhase returns a wait for the archiver. pgBackRest does not log its end, so the gauge begins the next phase.
func (b *attempt) newArchivePhase(name, first, last string, then *phase) *phase {
	arrival := &repo.Arrival{Client: repo.Client{Stanza: b.Stanza}, Repository: b.repository, Next: first, Last: last}
	before, began := b.log.countCopied(), time.Now()
	p := b.newPhase(name, func(ctx context.Context, _ *activity) (reading gauge.Reading, err error) {
		isCopying := b.log.countCopied() > before
		if !isCopying {
			reading, err = arrival.Read(ctx, b)
		}
		if isCopying || arrival.Next == "" {
			b.enterPhase(ctx, b.allowSleep(*then, time.Since(began)))
		}
		return reading, err
	})
	p.explain = func() string { return "the leader has not archived the WAL segment " + arrival.Next }
	return p
}

// allowSleep returns a phase that does not stand still while pgBackRest may be asleep. Its pauses between two looks at
// the archive grow like the Fibonacci numbers, so the last one is shorter than the wait before it.
func (b *attempt) allowSleep(p phase, waited time.Duration) *phase {
	read, before, awake := p.read, b.log.countCopied(), time.Now().Add(waited)
	p.read = func(ctx context.Context, a *activity) (gauge.Reading, error) {
		if time.Now().Before(awake) && b.log.countCopied() == before {
			return readClock(ctx, a)
		}
		return read(ctx, a)
	}
	return &p
}
