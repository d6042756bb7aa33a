package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
)

// ActionStatus is the action whose Show function contributes a role's findings to the diagnosis.
const ActionStatus = "status"

// Finding is a fault, classified for the diagnosis. `pgrun status` shows the findings of all hosts, causes first, and
// every run ends with them.
type Finding struct {
	// Code is the kind of fault, such as "disk-full". Object tells faults of one kind apart: a mount point, a slot, a
	// member. Together they are the finding's identity, so Object has no figure that changes. A library's role
	// leaves Code empty: it becomes "other", and the fault is folded by Layer, Kind and Hosts.
	Code   fault.Code `json:"code,omitempty"`
	Object string     `json:"object,omitempty"`
	// Advice is what to do. Its format is internal. See Cure.
	Advice advice.Advice `json:"advice,omitempty"`
	// Query is the statement that the fault is about. It may hold users' data, so it is shown only with -v.
	Query string `json:"query,omitempty"`
	// Text says what is wrong, and what to do.
	Text string `json:"-"`
	// What is the headline: Text without the detail and the advice, or "". See Advise.
	What string `json:"what,omitempty"`
	// Detail is what follows the headline: whole sentences with figures, a quoted log line. See Explain.
	Detail string `json:"detail,omitempty"`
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
		return identity{f.Code, cmp.Or(f.Object, f.What, f.Text)}
	}
	return identity{f.Code, f.Object}
}

// With returns the finding with another text.
func (f Finding) With(text string) Finding {
	f.Text, f.What, f.Detail, f.Advice = text, "", "", nil
	return f
}

// Advise returns the finding with a text that says what is wrong, and then what to do.
func (f Finding) Advise(what, advice string) Finding {
	f.Text, f.What, f.Detail, f.Advice = what+": "+advice, what, "", nil
	return f
}

// Cure is like Advise for the built-in roles, whose commands the output completes with the operator's flags.
func (f Finding) Cure(what string, a advice.Advice) Finding {
	f = f.Advise(what, a.String())
	f.Advice = a
	return f
}

// Explain returns the finding with a detail. Call it last: Text then has the headline, the detail and the advice.
func (f Finding) Explain(format string, args ...any) Finding {
	f.What = cmp.Or(f.What, f.Text)
	f.Detail = fmt.Sprintf(format, args...)
	if f.Detail != "" {
		f.Text = f.Describe() + strings.TrimPrefix(f.Text, f.What)
	}
	return f
}

// Describe returns the headline and the detail in one string, without the advice.
func (f Finding) Describe() string {
	if f.What == "" || f.Detail == "" {
		return cmp.Or(f.What, f.Text)
	}
	return f.What + ": " + strings.TrimSuffix(f.Detail, ".")
}

// Split returns the finding with all of Text in What, Detail and Advice, however the finding was made.
func (f Finding) Split() Finding {
	head := f.Text
	switch rest, isAdvised := strings.CutPrefix(f.Text, f.Describe()+": "); {
	case len(f.Advice) == 0 && isAdvised && cmp.Or(f.Code, fault.Other) == fault.Other: // see Advise
		head, f.Advice = f.Describe(), advice.Parse(rest)
	case len(f.Advice) == 0:
	case f.Advice.String() == f.Text: // a plain string, whose commands the output has completed
		head, f.Advice = advice.Cut(f.Text)
	case strings.HasSuffix(f.Text, f.Advice.String()):
		head = strings.TrimRight(strings.TrimSuffix(f.Text, f.Advice.String()), ": ")
	}
	switch before, after, found := strings.Cut(head, f.What); {
	case f.What == "":
		f.What = head
	case !found:
		f.Detail = head
	case head != f.Describe(): // an error was wrapped, or a log is quoted
		f.What, f.Detail = before+f.What, strings.TrimLeft(after, ":;,. ")
	}
	if first, rest, isLong := strings.Cut(f.What, "\n"); isLong {
		f.What, f.Detail = first, strings.TrimSpace(rest+"\n"+f.Detail)
	}
	return f
}

// Refuse returns the finding as the refusal of a gate.
func (f Finding) Refuse() *Refusal {
	f = f.Split()
	refusal := Refusing("%s", f.What).Because("%s", f.Detail)
	if len(f.Advice) == 0 {
		return refusal
	}
	return refusal.Next("%s", f.Advice)
}

// toError returns the finding as the error of a step, with the detail on a line of its own. The message keeps the
// advice, since a caller may replace the hint.
func (f Finding) toError() error {
	f = f.Split()
	text := strings.TrimSpace(f.What + "\n" + strings.TrimSuffix(f.Detail, "."))
	if len(f.Advice) == 0 {
		return errors.New(text)
	}
	return modules.Hint(fmt.Errorf("%s: %s", text, f.Advice), "%s", f.Advice)
}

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
	last := Finding{}
	if classified, ok := errors.AsType[*findingError](err); ok {
		last = classified.finding
	}
	last.Code, last.Text = cmp.Or(last.Code, fault.CheckFailed), err.Error()
	return append(all, last.splitAdvice(err))
}

// splitAdvice sets an error's hint, or the reason and the steps with which a refusal ends, apart from the headline.
func (f Finding) splitAdvice(err error) Finding {
	what, detail := f.Text, ""
	var steps []string
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		if before, found := strings.CutSuffix(what, refusal.Error()); found {
			what, detail, steps = before+refusal.What.Error(), refusal.Why, refusal.Steps
		}
	}
	if f.What != "" && what == f.Describe() {
		what, detail = f.What, f.Detail
	} else if !strings.Contains(what, strings.TrimSuffix(f.Detail, ".")) {
		detail = cmp.Or(detail, f.Detail)
	}
	cure := advice.Parse(strings.Join(steps, "; "))
	if hint, ok := errors.AsType[*modules.HintError](err); ok {
		if len(cure) > 0 {
			cure = cure.Say("; ")
		}
		if len(f.Advice) == 0 {
			f.Advice = advice.Parse(hint.Hint)
		}
		what, cure = strings.TrimSuffix(what, ": "+hint.Hint), cure.Add(f.Advice)
	}
	switch {
	case len(cure) > 0:
		return f.Cure(what, cure).Explain("%s", detail)
	case detail != "":
		return f.With(what).Explain("%s", detail)
	}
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
				return modules.Hopeless(f.toError())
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
