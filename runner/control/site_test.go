package control

import (
	"context"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// signpost is a role whose status has a note with the sites of its peers.
type signpost struct{}

func (*signpost) Validate(*runner.View) {}

func (*signpost) Apply(context.Context, *runner.Target) error { return nil }

func (*signpost) Actions() []runner.Action {
	return []runner.Action{{Name: "status", Show: func(_ context.Context, o *runner.Observer) (runner.Status, error) {
		note := runner.Note{Subject: "sites", Figures: map[string]int64{"survives": 1}}
		for p := range o.Each("") {
			note.Text = note.Text.Say(p.Site + ";")
		}
		return runner.Status{Notes: []runner.Note{note}}, nil
	}}}
}

func TestSitesReachTheHostsAndNotesComeBack(t *testing.T) {
	l := newLab(t)
	l.more = runner.Registry{{Name: "signpost", New: func() runner.Role { return &signpost{} }}}
	const hosts = `
all:
  vars: {cluster: {site: paris}}
  hosts:
    db1: {ansible_host: 10.0.0.1}
    db2: {ansible_host: 10.0.0.2, cluster: {site: milan}}
`
	const play = "- {hosts: all, roles: [{role: signpost, action: status}]}\n"
	summary, problems := l.run(hosts, play, func(o *Options) { o.Check, o.Shows = true, true })
	if !summary.OK() || !slices.ContainsFunc(l.events, func(e runner.Event) bool {
		return e.Event == runner.EventNote && e.Step == "sites" && e.Why == "paris;milan;" && e.Figures["survives"] == 1
	}) {
		t.Errorf("%s%+v", problems, l.events)
	}
}
