package imports

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
)

func readStatus(ctx context.Context, o *runner.Observer, databases ...string) (seen importer.Status, err error) {
	server := member.Server(o.View)
	argv := program.ArgvNow(ctx, o, importer.StatusCommand(),
		append([]string{server.Socket, strconv.Itoa(server.Port)}, databases...)...)
	result, err := o.Query(ctx, modules.Command{Argv: argv, User: pgusers.Superuser})
	if err != nil {
		return seen, fmt.Errorf("cannot read the import's subscriptions and slots: %w", err)
	}
	err = json.Unmarshal(result.Stdout, &seen)
	return seen, err
}

func (r *statusReport) isComplete() bool {
	return !slices.ContainsFunc(r.plan.Databases, func(name string) bool {
		seen, isKnown := r.seen.Copies[name]
		return seen.Lacks != "" || !r.plan.IsCopied && (!isKnown || r.seen.Subscriptions[name].OID == "")
	})
}

// adviseResuming allows for a lost source, which cannot be queried without a subscription's login.
func (r *statusReport) adviseResuming() advice.Text {
	if len(r.seen.Subscriptions) > 0 {
		return advice.Run("import.yml")
	}
	return advice.Run("import.yml").Say("; ").Add(adviseWithoutSource(r.plan, r.isComplete()))
}

// maxMismatches is how many tables of a database get a fault of their own.
const maxMismatches = 5

// addMismatches reports the tables that have failed their verification.
func (r *statusReport) addMismatches() {
	for _, database := range r.plan.Databases {
		all := r.seen.Copies[database].Mismatches
		for i, m := range all[:min(len(all), maxMismatches)] {
			what := fmt.Sprintf("a table of database %q has other rows than on the source", journald.Clean(database))
			detail := "The table is " + journald.Clean(m.String()) + "."
			if i == maxMismatches-1 && len(all) > maxMismatches {
				detail += fmt.Sprintf(" Further tables that differ: %d.", len(all)-maxMismatches)
			}
			r.addFault(fault.ImportCopyDiffers, database+"."+m.Table, what, detail, r.adviseOnMismatch(m))
		}
	}
}

func (r *statusReport) adviseOnMismatch(m importer.Mismatch) advice.Text {
	playbook, fix := "import.yml", advice.Say("")
	if r.plan.Phase == importstate.Switched {
		playbook, fix = "import-undo.yml", advice.Say("to stay with this cluster, ").
			Run("import-switchover.yml", "-e", "finish=true").Say("; to roll back, ")
	} else if r.seen.SourceError != "" {
		fix = advice.Say("once the source responds, ")
	}
	if m.Fix != "" {
		return fix.Say(journald.Clean(m.Fix) + "; then ").Run(playbook)
	}
	return fix.Run(playbook, "-e", "recopy=true").Say(", which copies the table again")
}

// addUnfenced reports the writes that the switchover has found on the source after it had closed it.
func (r *statusReport) addUnfenced() {
	for _, database := range r.plan.Databases {
		if tables := r.seen.Copies[database].Unfenced; len(tables) > 0 {
			r.addFault(fault.ImportSourceWritten, database,
				fmt.Sprintf("somebody has written to database %q on the source after the switchover", journald.Clean(database)),
				"This cluster may lack changes to "+journald.Clean(lists.JoinFirst(tables, maxMismatches))+".",
				advice.Say("stop that writer, and repeat its changes in this cluster; then ").
					Run("import-switchover.yml", "-e", "finish=true", "-e", "ignore="+importer.IgnoreWrites))
		}
	}
}

// addStall reports whether a transaction on the source holds up the copy. Before there is a subscription, only the
// running operation can log in there, and looks every 5 s.
func (r *statusReport) addStall(ctx context.Context) bool {
	blocker := r.seen.Blocker
	if len(r.seen.Subscriptions) == 0 {
		for _, dir := range []string{stepDir, copyDir} {
			stall, _ := readResult[importer.Stall](ctx, r, dir+importer.StallFile) // there may be none
			if stall.Blocker != nil && time.Since(stall.Seen) < 20*time.Second {
				blocker = stall.Blocker
			}
		}
	}
	if blocker != nil {
		r.addFault(fault.ImportCopyStalled, "", "a transaction on "+r.plan.Source.String()+" blocks the copy",
			"The copy waits for "+journald.Clean(blocker.String())+".", advice.Say(journald.Clean(blocker.Fix())))
	}
	return blocker != nil
}

// applyContext matches the subscription and the commit's location in the context of an apply worker's error.
var applyContext = regexp.MustCompile(`\bpg_(\d+)\b.*\b([0-9A-F]+/[0-9A-F]+)`)

// describeFailing returns how the subscription of a database fails, with the table and the logged error, or "".
func describeFailing(
	ctx context.Context, o *runner.Observer, seen importer.Status, database string,
) (what, logged string) {
	const idle = "applies no changes"
	sub := seen.Subscriptions[database]
	logged = member.Logs(o.View).QuoteErrors(ctx, o, func(m hostlog.Message) bool {
		if match := applyContext.FindStringSubmatch(m.Context); match != nil {
			commit, _ := wal.ParseLSN(match[2]) // 0 if it is none
			if m.Severity == "ERROR" && match[1] == sub.OID && uint64(commit) >= sub.Applied {
				what = idle + nameAppliedTable(m)
			}
			return what != ""
		}
		if m.Severity == "LOG" || !strings.HasPrefix(m.Process, "logical replication") {
			return false
		}
		if table := findCopiedTable(m, seen.Copies[database].Copying); table != "" {
			what = "cannot copy the table " + journald.Clean(table)
		}
		return what != "" || !sub.IsReceiving
	})
	switch {
	case what != "":
		return what, logged
	case !sub.IsReceiving:
		return idle, logged
	}
	return "", ""
}

// nameAppliedTable finds the only qualified name in the last line of an apply worker's context.
func nameAppliedTable(m hostlog.Message) string {
	for _, name := range hostlog.ListQuoted(m.Context[strings.LastIndex(m.Context, "\n")+1:]) {
		if strings.Contains(name, ".") {
			return ", and fails on the table " + journald.Clean(name)
		}
	}
	return ""
}

// findCopiedTable returns the table among those being copied that an error is about, or "".
func findCopiedTable(m hostlog.Message, copying []string) string {
	for _, table := range copying {
		isTable := func(name string) bool { return name == table || strings.HasSuffix(name, "."+table) }
		isNamed := strings.Contains(m.Context, "COPY "+table+",") || slices.ContainsFunc(hostlog.ListQuoted(m.Text), isTable)
		if m.Severity == "ERROR" && isNamed {
			return table
		}
	}
	return ""
}

// explainFailing returns what a status would say about a subscription, as the end of a message.
func explainFailing(ctx context.Context, o *runner.Observer, database string) string {
	seen, err := readStatus(ctx, o)
	if err != nil {
		return "; " + err.Error()
	}
	if what, logged := describeFailing(ctx, o, seen, database); what != "" {
		return ". It " + what + " (" + logged + ")"
	}
	return "; " + member.Logs(o.View).QuoteErrors(ctx, o, func(m hostlog.Message) bool {
		return m.Severity == "ERROR" && strings.HasPrefix(m.Process, "logical replication")
	})
}
