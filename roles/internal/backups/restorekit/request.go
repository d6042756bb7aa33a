package restorekit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/internal/timestamp"
	"github.com/pgrun/pgrun/runner"
)

var (
	xidForm          = regexp.MustCompile(`^[0-9]{1,20}$`)
	lsnForm          = regexp.MustCompile(`^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$`)
	timelineForm     = regexp.MustCompile(`^(latest|[1-9][0-9]{0,8})$`)
	restorePointForm = regexp.MustCompile(`^[A-Za-z0-9 ._:@+-]{1,63}$`)
)

// Variables returns the variables for the target, the restoring host and the operator's consent.
func Variables() []runner.Variable {
	return append(Targets(),
		runner.Variable{Name: "host", Form: "HOST", What: "the database host that restores if there is no leader",
			Valid: validHost},
		runner.Variable{Name: "keep", Form: "leader", What: "leader, to delete the replicas' old data, for disks too " +
			"small to hold both the old and the restored data",
			Valid: AcceptOnly("leader", "leave the variable out to keep the old data on all hosts")},
		runner.Variable{Name: "replicas", Form: "after", What: "after, to create the replicas only when the restored " +
			"leader serves, so that it has the repository's bandwidth to itself",
			Valid: AcceptOnly("after", "leave the variable out to let the replicas copy while the leader does")},
		runner.Variable{Name: "roles", Form: "restored", What: "restored, to get the passwords and attributes that the " +
			"roles had at the target, also those that were revoked since",
			Valid: AcceptOnly("restored", "leave the variable out to keep the present passwords and attributes")},
		runner.Variable{Name: "ignore", Form: DataFaults + "|" + FormerHosts, Valid: validIgnore, What: DataFaults +
			" restores even data that lacks files or objects, or has a database that cannot be read; " + FormerHosts +
			" confirms that what responds at the addresses of the backup's hosts is not its cluster; " +
			"separate the two values with a comma to give both"},
		runner.Consent(),
	)
}

// Request holds the variables of restore.yml, restore-copy.yml and clone.yml, except the recovery target.
type Request struct {
	Set, Timeline string
	EndsCopy      bool // -e end=true
	// HasTarget is set if any of Targets is given, and IsRestore if any of Variables is.
	HasTarget, IsRestore bool

	Host, From, Consent string
	DeletesReplicaData  bool // -e keep=leader
	DefersReplicas      bool // -e replicas=after
	KeepsRestoredRoles  bool // -e roles=restored
}

// ParseRequest parses the variables of a run, which the controller has validated.
func ParseRequest(given map[string]string) Request {
	isGiven := func(v runner.Variable) bool { return given[v.Name] != "" }
	return Request{
		Set: given["set"], Timeline: given["timeline"], EndsCopy: given["end"] != "",
		HasTarget: slices.ContainsFunc(Targets(), isGiven), IsRestore: slices.ContainsFunc(Variables(), isGiven),
		Host: given["host"], From: given["from"], Consent: given["consent"],
		DeletesReplicaData: given["keep"] == "leader", DefersReplicas: given["replicas"] == "after",
		KeepsRestoredRoles: given["roles"] == "restored",
	}
}

// The checks that the operator can override with -e ignore.
const (
	DataFaults  = "faults"
	FormerHosts = "former-hosts"
)

func validIgnore(_ *runner.View, value string) error {
	for check := range strings.SplitSeq(value, ",") {
		if check != DataFaults && check != FormerHosts {
			return fmt.Errorf("%q is neither %s nor %s: use the value that pgrun suggested when it refused",
				check, DataFaults, FormerHosts)
		}
	}
	return nil
}

// AcceptOnly returns a validator that accepts a single value.
func AcceptOnly(value, otherwise string) func(*runner.View, string) error {
	return func(_ *runner.View, given string) error {
		if given == value {
			return nil
		}
		return fmt.Errorf("%q is not %s: %s", given, value, otherwise)
	}
}

// Targets returns the variables that select the recovery target, the backup and the timeline.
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
		{Name: "time", Form: "TIME",
			What: "a point in time such as 2026-11-21T14:05Z: transactions committed before it are restored",
			Valid: func(_ *runner.View, value string) error {
				_, err := timestamp.Parse(value)
				return err
			}},
		{Name: "latest", Form: "true|incomplete",
			What: "\"true\" restores everything that was archived; \"incomplete\" stops at the first gap in the WAL",
			Valid: func(_ *runner.View, value string) error {
				if value == "true" || value == "incomplete" {
					return nil
				}
				return fmt.Errorf("%q is neither \"true\" nor \"incomplete\": name another target, or leave the variable out",
					value)
			}},
		{Name: "xid", Form: "XID", What: "the last transaction to restore",
			Valid: valid("a transaction ID", xidForm.MatchString)},
		{Name: "lsn", Form: "LSN", What: "a position in the WAL such as 0/5000060",
			Valid: valid("a position in the WAL; use a value such as 0/5000060", lsnForm.MatchString)},
		{Name: "name", Form: "NAME", What: "a restore point created by pg_create_restore_point",
			Valid: valid("the name of a restore point", restorePointForm.MatchString)},
		{
			Name:  "set",
			Form:  "LABEL",
			What:  "the backup to start from (" + repo.Lists + "); without another target, the restore stops at its end",
			Valid: valid("a backup; use a value such as 20261121-010003F", repo.IsLabel),
		},
		{Name: "timeline", Form: "NUMBER", What: "the timeline to follow, for a target from before an earlier restore; " +
			"for a time target, pgrun finds it by default",
			Valid: valid("a timeline; use its number, or \"latest\"", timelineForm.MatchString)},
	}
}

func validHost(v *runner.View, name string) error {
	if v.Has("postgres", name) {
		return nil
	}
	return fmt.Errorf("%q is not a database host of cluster %s%s", name, v.Cluster,
		spelling.DidYouMean(name, runner.Names(v.Group("postgres"))))
}
