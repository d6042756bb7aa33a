package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"reflect"
	"slices"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Operation is what the helper command does. The same binary writes the request, so it is no stored format.
type Operation string

// The operations of InspectCommand.
const (
	Preflight Operation = "survey" // checks whether a new import can begin
	CheckStep Operation = "review" // checks whether the next step of an open import can run
)

// PrepareTakeover prepares the copy for clients without the source. InspectCommand shows its plan, and
// WorkCommand does it.
const PrepareTakeover Operation = "salvage"

// ProveFence shows that the side which a handover has blocked has had no write since. InspectCommand only looks;
// WorkCommand also has later writes recorded.
const ProveFence Operation = "prove"

// The operations of WorkCommand.
const (
	Rehearse          Operation = "rehearse"    // is a Preflight that also tries the import on a scratch server
	Publish           Operation = "publish"     // creates the publications, which must be older than their slots
	Copy              Operation = "copy"        // copies what is missing, and verifies it
	PrepareReverse    Operation = "stage"       // prepares reverse replication
	Drain             Operation = "drain"       // blocks connections to the sender, and applies its last changes
	UnblockSender     Operation = "reopen"      // undoes Drain
	ActivateReceiver  Operation = "open"        // lets clients into the receiving side
	ResumeReplication Operation = "retract"     // undoes an ActivateReceiver that has let no client in
	Unsubscribe       Operation = "unsubscribe" // ends the replication in one direction
	Unpublish         Operation = "unpublish"   // drops its slots and publications
	Remove            Operation = "remove"      // drops pgrun's other objects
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
	LeftOut                         []string // the databases that the preflight check has named as such
	Excluded                        Exclusions
	Keyless                         string
	Accepted                        []string // the values of -e accept, in this run and in earlier ones
	// HasPassword are the roles whose passwords the inventory sets.
	HasPassword []string
	Inventory   Inventory
	// Replaces are the databases with the copy of an import that was rolled back.
	Replaces []string

	IsLeader      bool
	IsReverse     bool `json:"IsBack"` // the new cluster is the sending side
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
	// MaxOutage ends a handover that has kept clients out for so long since BlockedAt. 0 is no limit.
	MaxOutage time.Duration
	BlockedAt time.Time `json:"Barred"`
}

// Obstacle is a reason to refuse.
type Obstacle struct {
	What   string
	Fix    advice.Text
	Ignore string // the value of -e ignore that accepts it; "" if none does
	Accept string // or those of -e accept, with commas
}

// Reply is the outcome of an operation.
type Reply struct {
	Format    release.Format `json:"format"`
	ID        string         // of the request
	Failure   string
	Obstacles []Obstacle
	Warnings  []string
	Notes     []string // lines for the plan or the report
	// Databases are those that a Preflight has chosen.
	Databases         []Database
	LeftOut           []string
	FailedObjects     []Object // those of a rehearsal that can be left out
	HasPatroni        bool     // on the source
	HasNewTables      bool
	UnreplicatedBytes int64 `json:"CarriedBytes"` // compared during the outage, and copied if they differ
	CopyTime          time.Duration
	BlockedAt         time.Time `json:"Barred"`

	// FailingDatabase is the one whose subscription in the new cluster has ended the operation.
	FailingDatabase string
}

// The files of WorkCommand, in the directory that it is given.
const (
	RequestFile  = "/request.json"
	ReplyFile    = "/reply.json"
	ProgressFile = "/progress.json" // a gauge.Reading
	StallFile    = "/stall.json"    // a Stall
)

// InspectCommand returns the command `import-inspect`, which changes nothing. It reads a Request, and prints a Reply.
func InspectCommand() helper.Command {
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

// WorkCommand returns the command `import-work DIRECTORY`. It uses files, since it may outlive the run that starts it.
func WorkCommand() helper.Command {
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
		return map[Operation]step{Preflight: t.runPreflight, CheckStep: t.checkStep,
			PrepareTakeover: t.prepareTakeover, ProveFence: t.proveFence}[t.Operation]
	}
	return map[Operation]step{
		Publish: t.forAll((*link).createPublication, (*link).awaitTransactions), Copy: t.copyAll,
		PrepareTakeover: t.prepareTakeover, PrepareReverse: t.forAll((*link).prepareReverse), Rehearse: t.rehearse,
		Drain: t.drain, UnblockSender: t.forAll((*link).unblockSender),
		ActivateReceiver: t.activateReceiver, ResumeReplication: t.resumeReplication,
		Unsubscribe: t.forAll((*link).unsubscribe), Unpublish: t.forAll((*link).unpublish), Remove: t.remove,
		ProveFence: t.proveFence,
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

func (t *task) refuse(what string, fix advice.Text) { t.refuseUnless("", what, fix) }

func (t *task) refuseUnless(ignore, what string, fix advice.Text) {
	t.addObstacle(Obstacle{What: what, Fix: fix, Ignore: ignore})
}

func (t *task) addObstacle(o Obstacle) {
	if !slices.ContainsFunc(t.reply.Obstacles, func(known Obstacle) bool { return reflect.DeepEqual(known, o) }) {
		t.reply.Obstacles = append(t.reply.Obstacles, o)
	}
}

// refuseNamed refuses if there are names.
func (t *task) refuseNamed(ignore, what string, names []string, fix advice.Text) {
	if len(names) > 0 {
		t.refuseUnless(ignore, what+": "+joinNames(names), fix)
	}
}

func (t *task) warn(what string) {
	t.reply.Warnings = lists.AppendNew(t.reply.Warnings, what)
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
	return lists.JoinFirst(slices.Compact(slices.Sorted(slices.Values(names))), maxNames)
}

// filter returns the elements that satisfy a condition.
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
