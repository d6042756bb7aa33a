package importstate

import (
	"context"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/runner"
)

// TryRead is like Read, for runs that must work without etcd. isKnown is false if etcd does not respond.
func TryRead(ctx context.Context, o *runner.Observer) (p *Plan, isKnown bool) {
	now, _ := checkmode.Now(o.Reader) // check mode's reader would remember a slow member as unreachable
	j, err := journalkey.Glance(ctx, api.Of(o.View, now.Get), o.View)
	if err != nil {
		return nil, false
	}
	p, err = Decode(j)
	return p, err == nil
}

// IsOpen reports whether a procedure state, which may be nil, is that of an import.
func IsOpen(j *runner.Journal) bool { return j != nil && j.Procedure == Name }

// RefuseOther refuses another procedure if j is an import. The engine admits it, since the cluster is usable.
func RefuseOther(j *runner.Journal) error {
	if !IsOpen(j) {
		return nil
	}
	p, err := Decode(j)
	if err != nil {
		return err
	}
	return runner.Refusing("an import is open, and a cluster has one procedure at a time").Advise(p.Describe())
}

// DescribeAbsence says what it means for the source if this cluster is stopped or destroyed, or returns "".
func (p *Plan) DescribeAbsence() advice.Text {
	source := "the source of the import, " + p.Source.String()
	slots := "the slots on " + source + ", keep its WAL while this cluster is gone, until its disk is full"
	switch {
	case p.Phase == Undone:
		return nil
	case p.Phase == Following:
		return advice.Format("%s. To drop them while this cluster still runs, run `pgrun import-undo.yml`", slots)
	case p.Phase == Finishing || p.Phase == Switched && p.IsClean:
		return advice.Format("%s, keeps blocking connections, so neither side accepts writes. At present, %s", source,
			p.Describe())
	}
	return advice.Format("%s, and it may keep blocking connections. At present, %s", slots, p.Describe())
}
