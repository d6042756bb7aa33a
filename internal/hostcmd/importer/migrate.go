package importer

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
)

// pgrun 0.6.0 built all indexes on empty tables, gave the objects of the source's postgres to the superuser and those
// of a vendor's roles to the import's role, and left out grants to a vendor's roles. The fact formatFact of factSchema
// tells its copies from later ones. It is missing until the repair of such a copy begins.
const (
	formatFact      = "format"
	formatRepairing = "6 to 7"
	formatCurrent   = "7"
)

var (
	grantLine  = regexp.MustCompile(`(?m)^GRANT .* TO "([^"]*)";$`)
	policyName = regexp.MustCompile(`^CREATE (POLICY (?:"[^"]*")+ ON (?:"[^"]*")+\.(?:"[^"]*")+)`)
)

// removeVendorGrants returns the entries as the baseline of format 6 saw them.
func removeVendorGrants(all dump.Entries) dump.Entries {
	all = slices.Clone(all)
	for i, e := range all {
		all[i].Definition = grantLine.ReplaceAllStringFunc(e.Definition, func(line string) string {
			if IsVendorRole(grantLine.FindStringSubmatch(line)[1]) {
				return ""
			}
			return line
		})
	}
	return all
}

// listRepairs returns the entries that give the copy's objects the source's owners and privileges.
func listRepairs(source, local dump.Entries) (repairs dump.Entries) {
	copies := map[string]dump.Entry{}
	for _, e := range local {
		copies[e.String()] = e
	}
	for _, e := range source {
		switch copied, exists := copies[e.String()]; {
		case exists && normalizeNames(copied.SetOwner) != normalizeNames(e.SetOwner):
			e.Definition = ""
		case copied.Definition == e.Definition:
			continue
		case e.Type == "POLICY" && policyName.MatchString(e.Definition):
			e.Definition = "DROP " + strings.Replace(policyName.FindStringSubmatch(e.Definition)[1], " ", " IF EXISTS ", 1) +
				"; " + e.Definition
		case !strings.HasSuffix(e.Type, "ACL") && (e.Type != "USER MAPPING" || exists):
			continue
		}
		repairs = append(repairs, e)
	}
	return repairs
}

// repairFormat6 makes a copy that pgrun 0.6.0 began give the same answers as its source. The schemas have just been
// compared, unless an earlier repair was interrupted.
func (l *link) repairFormat6(ctx context.Context) error {
	known, err := l.local.readFacts(ctx, factSchema)
	if err != nil {
		return err
	}
	if l.IsReverse || known[formatFact] == formatCurrent {
		return nil
	}
	steps, err := l.local.planReload(ctx, listNames(slices.Concat(l.replicated, l.unreplicated)))
	if err != nil {
		return err
	}
	if l.IsCopied { // otherwise a table may keep failing on a constraint
		steps.DropConstraints, steps.AddConstraints = nil, nil
	}
	if err := l.local.exec(ctx, factSchema.formatStore(facts{formatFact: formatRepairing})); err != nil {
		return err
	}
	if err := l.repairOwners(ctx); err != nil {
		return err
	}
	err = l.local.exec(ctx, steps.formatStart(), factSchema.formatStore(facts{formatFact: formatCurrent}))
	if err != nil {
		return err
	}
	l.note(l.database + ": pgrun 0.6.0 began this copy, so its owners, privileges and vector indexes were repaired")
	return l.checkSchema(ctx)
}

func (l *link) repairOwners(ctx context.Context) error {
	source, local, err := l.dumpBoth(ctx)
	if err != nil {
		return err
	}
	source, err = l.renameRoles(ctx, source)
	if err != nil {
		return err
	}
	r, err := l.newRestorer(ctx, source)
	if err != nil {
		return err
	}
	// A sequence that belongs to a table follows the table's owner, and cannot be changed before it.
	sequences, others := listRepairs(source, local).Partition(func(e dump.Entry) bool { return e.Type == "SEQUENCE" })
	privileges, owners := others.Partition(func(e dump.Entry) bool { return strings.HasSuffix(e.Type, "ACL") })
	if err := r.restoreAll(ctx, slices.Concat(owners, sequences, privileges)); err != nil {
		return err
	}
	if r.reportFailures(); len(r.failures) > 0 {
		return errObstructed
	}
	return l.recordBaseline(ctx, source, isAnyEntry)
}

// assumeHistory stands in for the history of a copy by pgrun 0.6.0. A membership between two of the source's roles is
// more likely revoked there than added by the inventory, and site.yml can grant it again.
func (c *rightsComparison) assumeHistory() {
	if !c.IsCopied || c.history.Seen != nil {
		return
	}
	declared := c.Inventory.listRights()
	c.history.Seen = c.local.without(func(r right) bool {
		isShared := c.source.has(roleRight(r.Role)) && c.source.has(roleRight(r.Group))
		return r.Kind != kindMembership || declared.has(r) && !isShared
	})
}

// listUnrecorded lists the differences after a switchover by pgrun 0.6.0, but for the roles that it left out.
func (c *rightsComparison) listUnrecorded() (list []string) {
	roles := c.source.listRoles()
	absent := slices.AppendSeq(c.listVendorRoles(listRoleNames(roles)), maps.Keys(c.mapRoles(roles).invert()))
	sent, _ := c.translateSource()
	for _, change := range diffRights(sent, c.local.without(c.isUnmanaged)) {
		if change.Kind != kindPassword && !c.isReserved(change.Role) && !slices.Contains(absent, change.Role) &&
			!slices.Contains(absent, change.Group) {
			list = append(list, change.right.String())
		}
	}
	return list
}

// UnmarshalJSON also reads the reply of a copy that 0.7.0 has started, whose advice is a string.
func (o *Obstacle) UnmarshalJSON(text []byte) error {
	type fields Obstacle
	stored := struct {
		*fields
		Cure string
	}{fields: (*fields)(o)}
	err := json.Unmarshal(text, &stored)
	o.Fix = o.Fix.Or(advice.Say(stored.Cure))
	return err
}
