package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
)

// IgnoreChecksums is the value of -e ignore that lets a rollback do without the verification.
const IgnoreChecksums = "checksums"

// readEpoch returns what the verification of a table is valid for: the direction, both schemas and timelines, and the
// writes on the receiving side. Any change voids that of all tables. No value that 0.6.0 stored is an epoch.
func (l *link) readEpoch(ctx context.Context, fingerprint string) (string, error) {
	writes, err := l.to.queryValue(ctx, selectWriteState)
	return l.name + " " + fingerprint + " " + writes, err
}

// selectChangeCounts changes with each UPDATE or DELETE of a table, once its session has ended. Before version 15, that
// is not certain.
const selectChangeCounts = `SELECT name, CASE WHEN pg_catalog.current_setting('track_counts')::pg_catalog.bool
    AND pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog.>=) 150000
  THEN pg_catalog.concat_ws(':', pg_catalog.pg_stat_get_tuples_updated(id),
    pg_catalog.pg_stat_get_tuples_deleted(id), pg_catalog.pg_postmaster_start_time(),
    pg_catalog.pg_stat_get_db_stat_reset_time(` + thisDatabase + `))
      ELSE pg_catalog.random()::pg_catalog.text END AS value
FROM pg_catalog.unnest($tables) name, pg_catalog.to_regclass(name) id`

// listUnverified returns the tables that have not been equal in the present epoch, and the verdict that each would get.
// That of an ambiguous table lasts only until its next UPDATE or DELETE.
func (l *link) listUnverified(ctx context.Context) (due []table, epoch string, verdicts facts, err error) {
	epoch, err = l.readEpoch(ctx, l.fingerprint)
	if err != nil {
		return nil, "", nil, err
	}
	unwatched, err := l.to.listUnwatched(ctx, listNames(l.replicated))
	if err != nil {
		return nil, "", nil, err
	}
	due, verdicts, err = l.compareVerdicts(ctx, l.replicated, epoch)
	if len(unwatched) > 0 {
		due = l.replicated
	}
	return due, epoch, verdicts, err
}

func (l *link) compareVerdicts(ctx context.Context, tables []table, epoch string) ([]table, facts, error) {
	ambiguous := listNames(filter(tables, table.isAmbiguous))
	verdicts, err := l.from.queryFacts(ctx, strings.Replace(selectChangeCounts, "$tables", literals(ambiguous), 1))
	if err != nil {
		return nil, nil, err
	}
	for _, t := range tables {
		verdicts[t.Name] = epoch + verdicts[t.Name]
	}
	verified, err := l.local.readFacts(ctx, factVerified)
	return filter(tables, func(t table) bool { return verified[t.Name] != verdicts[t.Name] }), verdicts, err
}

// reloadAmbiguous compares once more, during the outage, the tables in which replication may have changed a wrong row.
func (l *link) reloadAmbiguous(ctx context.Context) error {
	ambiguous := filter(l.replicated, table.isAmbiguous)
	if len(ambiguous) == 0 {
		return nil
	}
	known, err := l.local.readFacts(ctx, factSchema)
	if err != nil {
		return err
	}
	due, _, err := l.compareVerdicts(ctx, ambiguous, known["epoch"])
	if err != nil {
		return err
	}
	return l.reloadTables(ctx, due)
}

// announceVerification says in the plan of a handover which tables it will read.
func (l *link) announceVerification(ctx context.Context) error {
	if l.IgnoresChecksums {
		l.warn("accepted by -e ignore=" + IgnoreChecksums + ": the tables of " + l.database + " are not compared, so a " +
			"write on " + l.to.name + " would go unnoticed")
		return nil
	}
	due, _, _, err := l.listUnverified(ctx)
	if err != nil {
		return err
	}
	ambiguous := filter(due, table.isAmbiguous)
	l.reply.UnreplicatedBytes += sumBytes(ambiguous)
	l.noteNamed("these tables have no key, and equal values that are not identical, so they are compared during the "+
		"outage if they keep changing", listNames(ambiguous))
	work := fmt.Sprintf("%s: %d of %d tables (%s) are verified first, while clients still write", l.database, len(due),
		len(l.replicated), gauge.Bytes.Format(sumBytes(due)))
	switch {
	case len(due) == 0:
		l.note(l.database + ": all tables are verified, and that result is still valid")
	case l.IsReverse:
		l.note(work + "; -e ignore=" + IgnoreChecksums + " saves that time")
	default:
		l.note(work + "; `pgrun import.yml` does that ahead of the switchover")
	}
	mismatches, err := l.readMismatches(ctx)
	l.warnNamed("tables of "+l.database+" have failed their last verification, and end the run if they still differ",
		listMismatched(mismatches))
	return err
}

func listMismatched(all []Mismatch) []string {
	return lists.Map(all, func(m Mismatch) string { return m.Table })
}

// verifyTables proves that both sides have the same rows, or refuses.
func (l *link) verifyTables(ctx context.Context) error {
	if l.IgnoresChecksums {
		return nil
	}
	if err := l.watchWrites(ctx); err != nil {
		return err
	}
	mismatches, err := l.verifyDue(ctx, nil)
	if err != nil {
		return err
	}
	if names := listMismatched(mismatches); len(names) > 0 && l.Recopies {
		l.warnNamed("tables of "+l.database+" differed, and were copied again", names)
		if err := l.recopy(ctx, names); err != nil {
			return err
		}
		if err := l.completeCopy(ctx); err != nil {
			return err
		}
		if mismatches, err = l.verifyDue(ctx, names); err != nil {
			return err
		}
	}
	l.refuseMismatches(mismatches)
	return nil
}

// verifyDue compares the tables that need it. A repeated import compares all.
func (l *link) verifyDue(ctx context.Context, recopied []string) ([]Mismatch, error) {
	due, epoch, verdicts, err := l.listUnverified(ctx)
	if err != nil {
		return nil, err
	}
	if l.IsCopied && !l.IsHandover && len(recopied) == 0 {
		due = l.replicated
	}
	earlier, err := l.readMismatches(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range earlier {
		if m.Fix == l.adviseAfterRecopy() {
			recopied = append(recopied, m.Table)
		}
	}
	err = l.compareTables(ctx, due, func(tables []table, mismatches []Mismatch) error {
		for i, m := range mismatches {
			if m.Fix == "" && slices.Contains(recopied, m.Table) {
				mismatches[i].Fix = l.adviseAfterRecopy()
			}
		}
		return l.recordVerdicts(ctx, verdicts, tables, mismatches)
	})
	if err != nil {
		return nil, err
	}
	dropped := subtract(listMismatched(earlier), listNames(l.replicated))
	err = l.local.exec(ctx, factMismatch.formatDeleteNamed(dropped), factSchema.formatStore(facts{"epoch": epoch}))
	if err != nil {
		return nil, err
	}
	mismatches, err := l.readMismatches(ctx)
	if len(mismatches) == 0 && len(due) > 0 {
		l.note(fmt.Sprintf("%s: tables with equal checksums: %d", l.database, len(due)))
	}
	return mismatches, err
}

func (l *link) recordVerdicts(ctx context.Context, verdicts facts, tables []table, mismatches []Mismatch) error {
	verified, failed := facts{}, facts{}
	for _, t := range tables {
		verified[t.Name] = verdicts[t.Name]
	}
	for _, m := range mismatches {
		text, _ := json.Marshal(m) // it has only strings
		verified[m.Table], failed[m.Table] = "differs", string(text)
	}
	for _, t := range filter(tables, table.isAmbiguous) {
		if failed[t.Name] != "" {
			l.note(l.database + ": " + t.Name + " differs, as such a table without a key can; it is copied during the outage")
			delete(failed, t.Name)
		}
	}
	return l.local.exec(ctx, factVerified.formatStore(verified),
		factMismatch.formatDeleteNamed(verified.listNames()), factMismatch.formatStore(failed))
}

// requireUnchanged refuses if the copy may have changed since its verification.
func (l *link) requireUnchanged(ctx context.Context) error {
	if err := l.to.requireBlocked(ctx); err != nil {
		return err
	}
	if err := l.refuseOpenWrites(ctx); err != nil { // first, so that a commit in between is in the epoch
		return err
	}
	fingerprint, err := l.readFingerprint(ctx)
	if err != nil {
		return err
	}
	epoch, err := l.readEpoch(ctx, fingerprint)
	if err != nil {
		return err
	}
	known, err := l.local.readFacts(ctx, factSchema)
	if err != nil {
		return err
	}
	if known["fingerprint"] != fingerprint {
		l.refuse("the schema of "+l.database+" has changed during this run, or a side has had a failover",
			advice.Say("run this again, which names any difference"))
	} else if known["epoch"] != epoch && !l.IgnoresChecksums {
		l.refuse("somebody has written to "+l.database+" on "+l.to.name+" during this run",
			advice.Say("run this again, which verifies all tables"))
	}
	return nil
}
