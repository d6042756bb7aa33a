// Package restore brings a cluster back to an earlier moment, or brings the data of a lost
// cluster to new hosts.
//
// One host restores the data beside the present data, while the cluster still serves, and
// replays the WAL up to the moment that is asked for. Only then all members stop, the restored
// data takes the place of the former, and the other members copy it. The former data is moved
// aside, never deleted. A plan in etcd says how far that is, so that a run which died is
// continued by the next.
package restore

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// target is the moment to which the data is brought.
type target struct {
	kind  string    // of pgBackRest: default (all WAL that there is), time, xid, lsn, name or immediate
	value string    // as PostgreSQL takes it
	set   string    // the backup to begin with, "" for the newest that suits
	text  string    // for people
	at    time.Time // of kind time
	began time.Time // the restore to it, zero if it begins now

	incomplete bool // of kind default: segments may be missing, and everything after them is lost

	timeline string    // to follow, "" for PostgreSQL's default
	until    time.Time // when the cluster left that timeline by a restore, zero for the present one
	past     []restoring.Past
}

var (
	number   = regexp.MustCompile(`^[0-9]{1,20}$`)
	location = regexp.MustCompile(`^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$`)
	line     = regexp.MustCompile(`^(latest|[1-9][0-9]{0,8})$`)
	point    = regexp.MustCompile(`^[A-Za-z0-9 ._:@+-]{1,63}$`)
)

// Variables are those that name the target, the place and the operator's consent.
func Variables() []runner.Variable {
	return append(Targets(),
		runner.Variable{Name: "host", What: "the database host that restores; by default the leader"},
		runner.Variable{Name: "keep", What: "leader, to delete the former data of the replicas, whose disks would be too small", Valid: only("leader", "leave the variable out to keep the former data of all hosts")},
		runner.Consent(),
	)
}

// only takes one value of a variable.
func only(value, otherwise string) func(*runner.View, string) error {
	return func(_ *runner.View, given string) error {
		if given == value {
			return nil
		}
		return fmt.Errorf("%q is not %s: %s", given, value, otherwise)
	}
}

// Targets are the variables that name the moment, and the way to it.
func Targets() []runner.Variable {
	valid := func(what string, matches func(string) bool) func(*runner.View, string) error {
		return func(_ *runner.View, value string) error {
			if matches(value) {
				return nil
			}
			return fmt.Errorf("%q is not %s", value, what)
		}
	}
	return []runner.Variable{
		{Name: "time", What: "a moment such as 2026-11-21T14:05Z: what was committed before it is there afterwards", Valid: func(_ *runner.View, value string) error {
			_, err := parseTime(value)
			return err
		}},
		{Name: "latest", What: "true, for all that was archived; incomplete, to go only as far as no WAL is missing", Valid: func(_ *runner.View, value string) error {
			if value == "true" || value == "incomplete" {
				return nil
			}
			return fmt.Errorf("%q is neither true nor incomplete: name another target, or leave the variable out", value)
		}},
		{Name: "xid", What: "the last transaction to restore", Valid: valid("the number of a transaction", number.MatchString)},
		{Name: "lsn", What: "a position in the WAL such as 0/5000060", Valid: valid("a position in the WAL; write one such as 0/5000060", location.MatchString)},
		{Name: "name", What: "a restore point that pg_create_restore_point made", Valid: valid("the name of a restore point", point.MatchString)},
		{
			Name:  "set",
			What:  "the backup to begin with (" + repo.Lists + "); alone, the state at its end",
			Valid: valid("a backup; write one such as 20261121-010003F", repo.IsLabel),
		},
		{Name: "timeline", What: "the timeline to follow, for a target from before an earlier restore; by default pgrun finds it for a time", Valid: valid("a timeline; write its number, or latest", line.MatchString)},
	}
}

func targetOf(given map[string]string) (target, error) {
	t := target{set: given["set"], timeline: given["timeline"]}
	var named []string
	for _, name := range []string{"time", "latest", "xid", "lsn", "name"} {
		if given[name] != "" {
			named = append(named, name)
			t.kind, t.value, t.text = name, given[name], name+" "+given[name]
		}
	}
	switch {
	case len(named) > 1:
		return t, runner.Refusing("%s are given, and a restore has one target", strings.Join(named, " and ")).
			Next("leave all but one of them out")
	case len(named) == 0 && t.set == "":
		return t, runner.Refusing("nothing says to which moment").
			Next("write -e time=2026-11-21T14:05Z, or -e latest=true, lsn, xid, name or set")
	case len(named) == 0:
		t.timeline = "" // that of the backup
		t.kind, t.text = "immediate", "the end of the backup "+t.set
	case t.kind == "latest":
		t.kind, t.value, t.text, t.incomplete = "default", "", "all that was archived", t.value == "incomplete"
		if t.incomplete {
			t.text += " before the first gap"
		}
	case t.kind == "time":
		at, err := parseTime(t.value)
		if err != nil {
			return t, err
		}
		t.at, t.value, t.text = at, at.UTC().Format("2006-01-02 15:04:05.999999-07"), at.UTC().Format(time.RFC3339Nano)
	}
	t.text += t.way()
	return t, nil
}

// all reports whether the restored data is to have everything that the cluster has.
func (t target) all() bool {
	return t.kind == "default" && !t.incomplete && (t.timeline == "" || t.timeline == latest)
}

// way says how to come to the target, as far as the operator has said it.
func (t target) way() (text string) {
	if t.timeline != "" {
		text = " on timeline " + t.timeline
	}
	if t.set != "" && t.kind != "immediate" {
		text += " (set " + t.set + ")"
	}
	return text
}

// parseTime requires a time zone: the operator's may differ from the hosts'.
func parseTime(value string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04Z07:00"} {
		if at, err := time.Parse(layout, value); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time with a zone: write it as 2026-11-21T14:05Z or 2026-11-21T15:05+01:00", value)
}

// unreached says what to do when all WAL was replayed and the target did not come. again is how to
// begin anew.
func (t target) unreached(again string) string {
	switch {
	case t.kind == "time" && t.timeline != "" && t.timeline != latest:
		return "the archive has nothing of timeline " + t.timeline + " that was committed after that time. " + again + " with -e latest=true -e timeline=" + t.timeline + ", which restores all of it"
	case t.kind == "time":
		return "the archive has nothing that was committed after that time, or lacks WAL before it. " + again + " with -e latest=true, which restores everything that was archived; " +
			"or, if WAL is missing, with -e latest=incomplete -e set=LABEL, which restores from that backup up to the gap"
	case t.kind == "default":
		return "WAL is missing in the archive: run backup.yml and then this again, which begins with that backup"
	case t.kind == "lsn":
		return "the archive does not reach that position. " + again + " with -e latest=true, which restores everything that was archived"
	}
	return "the target is not in the archive, or it is older than the backup from which the restore started. " +
		again + " with another target, or add an older backup with -e set=LABEL (" + repo.Lists + ")"
}
