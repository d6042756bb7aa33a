package runner

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
)

// ActionStatus is the action whose Show function contributes a role's findings to the diagnosis.
const ActionStatus = "status"

// Finding is a fault, classified for the diagnosis. `pgrun status` shows the findings of all hosts, causes first, and
// every run ends with them.
type Finding struct {
	// Problem has the words: see With, Cure and Explain.
	advice.Problem `json:"problem,omitzero"`
	// Code is the kind of fault, such as "disk-full". Object tells faults of one kind apart: a mount point, a slot, a
	// member. Together they are the finding's identity, so Object has no figure that changes. An empty Code
	// becomes "other". A fault with a code that pgrun does not know is folded by Layer, Kind and Hosts.
	Code   advice.Code `json:"code,omitempty"`
	Object string      `json:"object,omitempty"`
	// Query is the statement that the fault is about. It may hold users' data, so it is shown only with -v.
	Query string `json:"query,omitempty"`
	// Harm is what a client or a restore meets, in a few words and without the cause: `role "app" cannot log in`. The
	// impact quotes it.
	Harm  string    `json:"harm,omitempty"`
	Layer Layer     `json:"layer,omitempty"`
	Kind  FaultKind `json:"kind,omitempty"`
	// Broken is set if the fault breaks a promise of the inventory: one primary, replication, archiving, or that a client
	// can write. Such a fault fails a run. Any other is a warning.
	Broken bool `json:"broken,omitempty"`
	// Certain is set if the role's service cannot work until an operator acts. It ends the role's waits.
	Certain bool `json:"certain,omitempty"`
	// Stopped is set if the only fault is that stop.yml has stopped the host.
	Stopped bool `json:"stopped,omitempty"`
	// Settles is how long the fault may take to pass by itself after a change. A run waits that long before reporting it.
	Settles time.Duration `json:"settles,omitempty"`
	// Ago is set for a fault that consists of past events, such as crashes. It is the time since the last of them.
	Ago time.Duration `json:"ago,omitempty"`
	// Hosts are the hosts on which the cause may lie. If it is empty, the cause is on the reporting host.
	Hosts []string `json:"hosts,omitempty"`
	// Link is set if the fault is a port that the reporting host cannot connect to.
	Link Link `json:"link,omitzero"`
	// Stops is what no client or restore can do through the host that the fault is about. Hinders is what only some
	// cannot do. The diagnosis works out what that means for the cluster.
	Stops   Ability `json:"stops,omitempty"`
	Hinders Ability `json:"hinders,omitempty"`
}

// Link is a connection from the reporting host to another host.
type Link struct {
	To   string `json:"to"`
	Port int    `json:"port,omitempty"` // 0 stands for all ports
	// IsBlocked is set if the host responds otherwise, so that a firewall is to blame.
	IsBlocked bool `json:"blocked,omitempty"`
}

// Layer orders the parts of a cluster so that each depends only on those before it.
type Layer int

// The layers, from the bottom. The zero value is LayerOther.
const (
	LayerHost        Layer = iota - 9 // the host cannot be reached
	LayerProcedure                    // a procedure is unfinished, and blocks other repairs
	LayerMachine                      // disks, files and certificates
	LayerNetwork                      // connections between hosts
	LayerEtcd                         // etcd
	LayerDatabase                     // Patroni and PostgreSQL run, and there is a leader
	LayerReplication                  // replicas follow the leader
	LayerClients                      // poolers and balancers
	LayerArchive                      // WAL reaches the repositories
	LayerOther                        // nothing else depends on it
	LayerMonitoring                   // alerts, which repeat other faults
)

// FaultKind orders the faults of one layer.
type FaultKind int

// The kinds of faults. The zero value is FaultSymptom.
const (
	// FaultCause explains other faults.
	FaultCause FaultKind = iota - 4
	// FaultNotInstalled is a service that site.yml has not set up yet.
	FaultNotInstalled
	// FaultDown is a service that is not running.
	FaultDown
	// FaultNoConnection is a port of another host that cannot be reached. The diagnosis omits it if that host or one of
	// its services is down.
	FaultNoConnection
	// FaultSymptom is any other fault.
	FaultSymptom
	// FaultUnknown is a state that could not be read. The service may be healthy.
	FaultUnknown
)

// identity is what stays the same while a fault lasts.
type identity struct {
	code   fault.Code
	object string
}

// identify falls back on the words of a finding that its role has given neither a code nor an object.
func (f Finding) identify() identity {
	if f.Code == fault.Other {
		return identity{f.Code, cmp.Or(f.Object, f.What.String())}
	}
	return identity{f.Code, f.Object}
}

// With returns the finding with a headline, and no other words.
func (f Finding) With(what string) Finding {
	f.Problem = advice.Problem{What: advice.Say(what)}
	return f
}

// Cure returns the finding with a headline, and what to do.
func (f Finding) Cure(what string, cure advice.Text) Finding { return f.With(what).WithCure(cure) }

// WithCure returns the finding with other advice.
func (f Finding) WithCure(cure advice.Text) Finding {
	f.Steps = nil
	f.Problem = *f.Advise(cure)
	return f
}

// Explain returns the finding with what follows the headline: whole sentences with figures, or a quoted log line.
func (f Finding) Explain(format string, args ...any) Finding {
	f.Why = advice.Format(format, args...)
	return f
}

// Refuse returns the finding as the refusal of a gate.
func (f Finding) Refuse() *advice.Problem { return advice.KindRefused.Wrap(&f.Problem) }

// Each returns a copy of the finding for each text.
func (f Finding) Each(texts []string) []Finding {
	var list []Finding
	for _, text := range texts {
		list = append(list, f.With(text))
	}
	return list
}

// Wrap classifies an error that Action.Show returns. It leaves nil and classified errors as they are.
func (f Finding) Wrap(err error) error {
	if err == nil {
		return nil
	}
	if _, classified := errors.AsType[*findingError](err); classified {
		return err
	}
	return &findingError{err, f}
}

type findingError struct {
	error
	finding Finding
}

func (e *findingError) Unwrap() error { return e.error }

// AddFindings appends to Findings.
func (s *Status) AddFindings(list ...Finding) { s.Findings = append(s.Findings, list...) }

// AllFindings returns the result of Action.Show as findings, with its error as the last.
func AllFindings(s Status, err error) []Finding {
	all := slices.Clone(s.Findings)
	for i, f := range all {
		if f.Code == "" && f.Kind == FaultUnknown {
			all[i].Code = fault.StateUnknown
		}
		all[i].Code = cmp.Or(all[i].Code, fault.Other)
	}
	if err == nil {
		return all
	}
	return append(all, Finding{}.From(err))
}

// From returns an error as a finding of this class, unless Wrap has given it another.
func (f Finding) From(err error) Finding {
	if classified, ok := errors.AsType[*findingError](err); ok {
		f = classified.finding
	}
	p := advice.From(err)
	if len(p.Why) == 0 && !strings.Contains(p.What.String(), f.Why.TrimSuffix(".").String()) {
		p.Why = f.Why
	}
	if len(f.Steps) > 0 && (p.IsHint || len(p.Steps) == 0) {
		p.Steps = f.Steps
	}
	f.Code, f.Problem = cmp.Or(f.Code, fault.CheckFailed), advice.Problem{What: p.What, Why: p.Why, Steps: p.Steps}
	return f
}

const (
	// diagnoseAfter is when a wait is first diagnosed. Most waits end earlier.
	diagnoseAfter = 2 * time.Second
	// diagnoseEvery is the pause after a diagnosis that has found nothing certain.
	diagnoseEvery = 3 * time.Second
	// confirmAfter is how long a certain fault must last. The run may have repaired it just before the wait.
	confirmAfter = 5 * time.Second
)

// EndOnCause returns a function for modules.Until.Failed, which ends a wait once the role's status has a lasting
// finding that is Certain.
func (o *Observer) EndOnCause(
	show func(context.Context, *Observer) (Status, error),
) func(context.Context, modules.Reader) error {
	next, seen := time.Now().Add(diagnoseAfter), map[identity]time.Time{}
	return func(ctx context.Context, r modules.Reader) error {
		began := time.Now()
		if began.Before(next) && len(seen) == 0 {
			return nil
		}
		now, before := *o, seen
		now.Reader, seen = r, map[identity]time.Time{}
		findings := AllFindings(show(ctx, &now))
		next = time.Now().Add(diagnoseEvery)
		for _, f := range findings {
			// With --local, other hosts may still be booting.
			if !f.Certain || o.Local && len(f.Hosts) > 0 || ctx.Err() != nil {
				continue
			}
			since, known := before[f.identify()]
			if !known {
				since = began
			} else if time.Since(since) >= confirmAfter {
				return modules.Hopeless(&f.Problem)
			}
			seen[f.identify()] = since
		}
		return nil
	}
}

// Names returns the names of the peers.
func Names(peers []Peer) []string {
	names := make([]string, len(peers))
	for i, p := range peers {
		names[i] = p.Name
	}
	return names
}
