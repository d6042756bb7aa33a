package pki

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/runner"
)

// Actions are for certificates that exist: they are made with the services that show them.
func (r *Role) Actions() []runner.Action {
	on := func(*runner.View) bool { return r.On() }
	return append(r.rotation(),
		runner.Action{Name: "check", Wanted: on, Unanimous: true, Do: r.check},
		runner.Action{Name: "status", Show: status},
		runner.Action{Name: "leave", Takes: naming.Departs(), Do: leave},
	)
}

// status tells how many certificates this host has, and which of them ends first. One that no
// run has renewed in its last third is a fault.
func status(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	var s runner.Status
	var ends []ending
	for _, c := range o.Host.Certificates() {
		text, err := o.ReadFile(ctx, FolderOf(o.View).Certificate(c.Purpose), modules.MaxFile)
		if errors.Is(err, fs.ErrNotExist) {
			s.Faults = append(s.Faults, c.Purpose+" has no certificate yet: run site.yml")
			continue
		}
		if err != nil {
			return s, err
		}
		list, err := certificates(string(text))
		if err != nil {
			return s, fmt.Errorf("%s %w", FolderOf(o.View).Certificate(c.Purpose), err)
		}
		end := list[0].NotAfter
		ends = append(ends, ending{c.Purpose, end})
		if time.Until(end) >= min(lifetime, end.Sub(list[0].NotBefore))/spare {
			continue
		}
		what := "run site.yml, which renews it"
		if authority, err := certificates(string(runner.Section[*Role](o.View).CACertificate)); err == nil && !authority[0].NotAfter.After(end) {
			what = "replace the authority, which ends then too"
		}
		s.Faults = append(s.Faults, fmt.Sprintf("the certificate of %s ends on %s: %s", c.Purpose, end.Format(time.DateOnly), what))
	}
	if len(ends) > 0 {
		first := slices.MinFunc(ends, func(a, b ending) int { return a.at.Compare(b.at) })
		s.Add("certificates", strconv.Itoa(len(ends)))
		s.Add("valid until", first.at.Format(time.DateOnly))
		s.Add("first to end", first.purpose)
	}
	return s, nil
}

// ending is when the certificate of a purpose ends.
type ending struct {
	purpose string
	at      time.Time
}

// warnOfShort says when site.yml has to run for an authority that signs for shorter than the
// cluster's own does.
func (w wanted) warnOfShort(t *runner.Target, signed []byte) {
	list, err := certificates(string(signed))
	if err != nil {
		return
	}
	usual, then, long := lifetime, "clients then refuse it", "a year"
	if w.Client {
		usual, then, long = between, "members then no longer know each other, so nobody leads", "five years (43800h)"
	}
	end := list[0].NotAfter
	if good := end.Sub(list[0].NotBefore); good < usual/2 {
		t.Warn("the certificate for %s ends on %s UTC, and %s. site.yml renews it from %s on: run it in between, or have the authority sign for %s",
			w.Purpose, end.UTC().Format(time.DateTime), then, end.Add(-good/3).UTC().Format(time.DateTime), long)
	}
}
