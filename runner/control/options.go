// Package control is the controller side of a run: it resolves the inventory for every host, connects to all hosts in
// parallel, dispatches plays and rolling steps, and collects the events.
//
// Prepare does everything that needs no connection, and reports all problems in the input at once. Run does the rest.
package control

import (
	"context"
	"io"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/worker"
)

// Timeouts for roles that wait for a state that depends on other hosts.
const (
	PatiencePushed = 2 * time.Minute
	PatienceLocal  = 20 * time.Minute // the other hosts may still be booting
)

// Options describe a run.
type Options struct {
	Self      worker.Self
	Registry  runner.Registry
	Inventory *inventory.Inventory
	Playbook  *playbooks.Playbook
	Problems  *config.Problems

	Limit          string   // pattern; "": all
	Tags, SkipTags []string // as in Ansible
	Check          bool     // report what would change, change nothing
	Shows          bool     // with Check: all actions are read-only, so the run takes no locks
	Local          bool     // run on this machine only, which must be a host of the inventory
	As             string   // with Local: the name of this host; "": found by address or name
	Patience       time.Duration
	NoRestart      bool // postpone restarts that are due
	// MaxOutage refuses a run that would keep clients from writing for longer. Run finds that out by a dry run.
	MaxOutage runner.OutageLimit

	// Settings for tasks: -b, --become-user, -D and -v.
	Become     bool
	BecomeUser string
	Diff       bool
	Verbosity  int
	UserSet    bool       // -u was given, so ansible_user is defined
	Managed    string     // the template of ansible_managed; "" for the default
	MagicVars  *yaml.Node // a mapping with further variables of Ansible, such as ansible_limit
	// ReadAnswer calls showPrompt and reads a line from the user, for the module pause and before backups are lost.
	// It is nil without a terminal.
	ReadAnswer func(ctx context.Context, echo bool, showPrompt func()) (string, error)

	// Unattended is set when an EC2 instance configures itself; see runner.Observer.
	Unattended bool
	// Unlisted is set if the inventory's EC2 instances have not been listed yet. Only keys and types are then checked.
	Unlisted bool
	// ListOnly is set if the plan will only be listed, not run. No secrets are then read.
	ListOnly bool

	// Transport connects to the hosts. It may be nil with Local.
	Transport Transport
}

// Transport starts workers on hosts.
type Transport interface {
	// Open connects to a host and starts a worker there. The stream begins
	// after the worker's token. An error may be a *advice.Problem.
	Open(ctx context.Context, c inventory.Connection, host string) (Stream, error)
}

// Operator receives the events of a run and can stop it.
type Operator struct {
	// Report is called for every event, one at a time. It may be nil.
	Report func(runner.Event)
	// Closing Stop ends the run: current steps finish and no new ones start. It may be nil.
	Stop <-chan struct{}
}

// Validator is a Transport that can check a connection without opening it.
type Validator interface {
	Validate(c inventory.Connection, host string) error
}

// Stream is a worker's stdin and stdout.
type Stream interface {
	io.ReadWriteCloser
	// CloseWrite closes the worker's input. The worker finishes the current step, releases the lock and closes its output.
	CloseWrite() error
	// Tail returns the end of what the worker wrote to stderr.
	Tail() string
}

// Summary is the result of a run.
type Summary struct {
	Hosts map[string]runner.Counts
	Check bool
	// Kinds is the set of failure kinds that occurred (advice.KindFailed and so on).
	Kinds map[advice.Kind]bool
}

// OK reports whether nothing failed.
func (s Summary) OK() bool { return len(s.Kinds) == 0 }

// Changed reports whether the run changed anything or, in check mode, would have.
func (s Summary) Changed() bool {
	for _, c := range s.Hosts {
		if c.Changed > 0 {
			return true
		}
	}
	return false
}
