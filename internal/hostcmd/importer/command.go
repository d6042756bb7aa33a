package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Operation is what the helper command does. The same binary writes the request, so it is no stored format.
type Operation string

// The operations of Inspect.
const (
	Survey Operation = "survey" // finds what is in the way of a new import
	Review Operation = "review" // finds what is in the way of the next step
)

// Salvage prepares the copy for clients without the source. Inspect shows its plan, and Work does it.
const Salvage Operation = "salvage"

// The operations of Work.
const (
	Rehearse    Operation = "rehearse"    // is a Survey that also tries the import on a scratch server
	Publish     Operation = "publish"     // creates the publications, which must be older than their slots
	Copy        Operation = "copy"        // copies what is missing, and verifies it
	Stage       Operation = "stage"       // prepares the replication back
	Drain       Operation = "drain"       // bars the sending side, and brings its last changes
	Reopen      Operation = "reopen"      // undoes Drain
	Open        Operation = "open"        // lets clients into the receiving side
	Retract     Operation = "retract"     // undoes an Open that has let no client in
	Unsubscribe Operation = "unsubscribe" // ends the replication in one direction
	Unpublish   Operation = "unpublish"   // drops its slots and publications
	Remove      Operation = "remove"      // drops pgrun's other objects
)

// Request is the input of an operation.
type Request struct {
	Operation Operation
	ID        string
	// Local is this host's server, and Members is the new cluster as the source sees it.
	Source, Local, Members          Source
	SourcePassword, MembersPassword string
	Bin                             string // the directory of pg_dump
	Major                           int    // of the new cluster
	Databases                       []string
	LeftOut                         []string // the databases that the survey has named as such
	Excluded                        Exclusions
	Keyless                         string
	// HasPassword are the roles whose passwords the inventory sets.
	HasPassword []string
	Inventory   Inventory
	// Replaces are the databases with the copy of an import that was rolled back.
	Replaces []string

	IsLeader      bool
	IsBack        bool // the new cluster is the sending side
	IsHandover    bool // the operation prepares a switchover or a rollback
	IsCopied      bool // the first copy has been verified
	HasRollback   bool
	Recopies      bool
	IgnoresSchema bool
	IgnoresRights bool
	IgnoresSource bool // the source is not contacted

	IgnoresChecksums bool
	WasDrained       bool // a switchover has brought the source's last rows
	HasAllRows       bool // the new cluster was the last side to accept writes
	// MaxOutage ends a handover that has kept clients out for so long since Barred. 0 is no limit.
	MaxOutage time.Duration
	Barred    time.Time
}

// Obstacle is a reason to refuse.
type Obstacle struct {
	What, Cure string
	Ignore     string // the value of -e ignore that accepts it; "" if none does
}

// Reply is the outcome of an operation.
type Reply struct {
	ID        string // of the request
	Failure   string
	Obstacles []Obstacle
	Warnings  []string
	Notes     []string // lines for the plan or the report
	// Databases are those that a Survey has chosen.
	Databases     []Database
	LeftOut       []string
	FailedObjects []Object // those of a rehearsal that can be left out
	HasPatroni    bool     // on the source
	HasNewTables  bool
	CarriedBytes  int64 // what is compared during the outage
	CopyTime      time.Duration
	Barred        time.Time

	// FailingDatabase is the one whose subscription in the new cluster has ended the operation.
	FailingDatabase string
}

// The files of Work, in the directory that it is given.
const (
	RequestFile  = "/request.json"
	ReplyFile    = "/reply.json"
	ProgressFile = "/progress.json" // a gauge.Reading
	StallFile    = "/stall.json"    // a Stall
)

// Inspect returns the command `import-inspect`, which changes nothing. It reads a Request, and prints a Reply.
func Inspect() helper.Command {
	run := func(ctx context.Context, _ []string, std helper.Stdio) (int, error) {
		t := &task{isReadOnly: true}
		if err := json.NewDecoder(std.In).Decode(&t.Request); err != nil {
			return 1, err
		}
		t.run(ctx)
		return 0, json.NewEncoder(std.Out).Encode(t.reply)
	}
	return helper.Command{Name: "import-inspect", Run: run}
}

// Work returns the command `import-work DIRECTORY`. It uses files, since it may outlive the run that starts it.
func Work() helper.Command {
	run := func(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
		// The operation of a killed worker may still run, and must not open a side behind this one's back.
		lock, err := os.Open(args[0])
		if err != nil {
			return 1, err
		}
		defer lock.Close()
		if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
			return 1, err
		}
		ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
		defer stop()
		text, err := os.ReadFile(args[0] + RequestFile)
		if err != nil {
			return 1, err
		}
		if err := os.Remove(args[0] + RequestFile); err != nil {
			return 1, err
		}
		t := &task{}
		if err := json.Unmarshal(text, &t.Request); err != nil {
			return 1, err
		}
		go t.publishProgress(ctx, args[0], t.describeLocal("postgres"), t.describeSource(""))
		t.run(ctx)
		text, err = json.Marshal(t.reply)
		if err != nil {
			return 1, err
		}
		return 0, os.WriteFile(args[0]+ReplyFile, text, 0o600)
	}
	return helper.Command{Name: "import-work", Needs: 1, Run: run}
}

// task is one operation.
type task struct {
	Request
	isReadOnly bool
	reply      Reply
	links      []*link
	sessions   []*session
	progress   progress
}

// errObstructed ends an operation whose reply has the reasons.
var errObstructed = errors.New("refused")

type step func(context.Context) error

func (t *task) findStep() step {
	if t.isReadOnly {
		return map[Operation]step{Survey: t.survey, Review: t.review, Salvage: t.salvage}[t.Operation]
	}
	return map[Operation]step{
		Publish: t.forAll((*link).createPublication, (*link).awaitTransactions), Copy: t.copyAll,
		Salvage: t.salvage, Stage: t.forAll((*link).stage), Rehearse: t.rehearse,
		Drain: t.drain, Reopen: t.forAll((*link).reopen), Open: t.open, Retract: t.retract,
		Unsubscribe: t.forAll((*link).unsubscribe), Unpublish: t.forAll((*link).unpublish), Remove: t.remove,
	}[t.Operation]
}

func (t *task) run(ctx context.Context) {
	t.reply.ID = t.ID
	do := t.findStep()
	if do == nil {
		t.reply.Failure = "unknown operation " + string(t.Operation)
		return
	}
	t.preferPrimary(ctx)
	for _, name := range t.Databases {
		t.links = append(t.links, t.newLink(name))
	}
	switch err := do(ctx); {
	case errors.Is(err, errObstructed):
	case err != nil:
		t.reply.Failure = err.Error()
	}
	for _, s := range t.sessions {
		s.close(ctx)
	}
}

// forAll returns the step that takes each of the given steps in all databases before the next one.
func (t *task) forAll(steps ...func(*link, context.Context) error) step {
	return func(ctx context.Context) error {
		for _, do := range steps {
			for _, l := range t.links {
				if err := do(l, ctx); err != nil {
					return fmt.Errorf("database %s: %w", l.database, err)
				}
			}
			if len(t.reply.Obstacles) > 0 && !t.isReadOnly {
				return errObstructed
			}
		}
		return nil
	}
}

func (t *task) refuse(what, cure string) { t.refuseUnless("", what, cure) }

func (t *task) refuseUnless(ignore, what, cure string) {
	if o := (Obstacle{What: what, Cure: cure, Ignore: ignore}); !slices.Contains(t.reply.Obstacles, o) {
		t.reply.Obstacles = append(t.reply.Obstacles, o)
	}
}

// refuseNamed refuses if there are names.
func (t *task) refuseNamed(ignore, what string, names []string, cure string) {
	if len(names) > 0 {
		t.refuseUnless(ignore, what+": "+joinNames(names), cure)
	}
}

func (t *task) warn(what string) {
	if !slices.Contains(t.reply.Warnings, what) {
		t.reply.Warnings = append(t.reply.Warnings, what)
	}
}

// warnNamed warns if there are names.
func (t *task) warnNamed(what string, names []string) {
	if len(names) > 0 {
		t.warn(what + ": " + joinNames(names))
	}
}

func (t *task) note(what string) { t.reply.Notes = append(t.reply.Notes, what) }

const maxNames = 40

func joinNames(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}

// filter returns the elements that meet a condition.
func filter[T string | table | role | client](all []T, keeps func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(element T) bool { return !keeps(element) })
}

// subtract returns the names that the second list lacks.
func subtract(names, others []string) []string {
	others = slices.Sorted(slices.Values(others))
	return filter(names, func(name string) bool {
		_, has := slices.BinarySearch(others, name)
		return !has
	})
}
