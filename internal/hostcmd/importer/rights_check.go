package importer

import (
	"context"
	"maps"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// checkRoles names the roles that could not log in, or are not in the new cluster what they are on the source.
func (t *task) checkRoles(ctx context.Context) error {
	return t.compareRights(ctx, nil, func(x *rightsTransfer) error {
		plan := x.planForward()
		x.checkPasswords(plan)
		x.announceRoles(plan)
		if !t.IsHandover { // checkSettings does so, with the databases
			x.announceDifferences(plan)
		}
		return x.checkPasswordReaders(ctx)
	})
}

// checkPasswordReaders names the roles that only a service's own code keeps from reading pg_authid. PostgreSQL has
// no way to take that from a member of pg_read_all_data.
func (x *rightsTransfer) checkPasswordReaders(ctx context.Context) error {
	if x.from.showsPasswords || len(x.listVendorRoles(listRoleNames(x.source.listRoles()))) == 0 {
		return nil
	}
	readers, err := x.from.queryList(ctx, `SELECT rolname FROM pg_catalog.pg_roles WHERE NOT rolsuper
  AND rolname OPERATOR(pg_catalog.!~) '^pg_' AND pg_catalog.has_table_privilege(oid, 'pg_catalog.pg_authid', 'SELECT')`)
	if len(readers) > 0 {
		x.requireAccepted("password-hashes",
			"roles could read the password hashes in the new cluster, even if the service forbids that",
			facts{"pg_authid": "readable by " + joinNames(lists.Map(readers, x.mapRoles(x.source.listRoles()).apply))},
			advice.Say("revoke pg_read_all_data from those that must not; where the service does not allow that, do so in "+
				"the new "+
				"cluster after the switchover"))
	}
	return err
}

func (c *rightsComparison) checkPasswords(plan rightsPlan) {
	renamed, digests := c.mapRoles(c.source.listRoles()).invert(), plan.sent.digestPasswords()
	var lockedOut, changed []string
	for _, name := range listRoleNames(plan.sent.listRoles()) {
		r := right{Kind: kindPassword, Role: name}
		switch {
		case !plan.wanted.has(flagRight(name, "LOGIN")):
		case c.history.Seen.has(r) && !plan.sent.has(r): // the source has removed it
		case !isSCRAM(plan.wanted[r]) && renamed[name] != "":
			c.warn(name + " gets no password; to log in as that role, run `\\password " + name + "` in psql on the new " +
				"leader after the copy")
		case !isSCRAM(plan.wanted[r]):
			lockedOut = append(lockedOut, name)
		case digests.has(r) && c.history.Seen.has(r) && digests[r] != c.history.Seen[r] && plan.wanted[r] != plan.sent[r]:
			changed = append(changed, r.String())
		}
	}
	c.refuseNamed("passwords", "these roles could not log in, since the source gives no SCRAM password for them",
		lockedOut, advice.Format("add each to postgres.roles with its password, and run `pgrun site.yml`; or create it "+
			"with its "+
			"password on the new leader"))
	c.requireAccepted("password",
		"passwords have changed on the source during the import, and the new cluster keeps its own",
		withoutDetails(changed), advice.Format("make sure that postgres.roles has the new ones, and run `pgrun site.yml`"))
}

func (c *rightsComparison) announceRoles(plan rightsPlan) {
	roles := c.source.listRoles()
	names, vendors := c.mapRoles(roles), c.listVendorRoles(listRoleNames(roles))
	superusers := filter(vendors, func(name string) bool { return names[name] != "" })
	c.warnNamed("the vendor's superusers are left out, and what they own goes to postgres", superusers)
	c.warnNamed("the vendor's roles keep their objects, privileges and members, but cannot log in, and have no power "+
		"that only the service gives them", subtract(vendors, superusers))
	maps.DeleteFunc(names, func(_, name string) bool { return name == clusterSuperuser })
	c.warnNamed("roles whose names the new cluster reserves are renamed, so change the clients, function bodies and "+
		"strings that name them", names.describe())
	if c.needsAdminOptions() {
		c.warnNamed("from PostgreSQL 16 on, CREATEROLE needs the ADMIN option on each role that it manages. These roles "+
			"get it on the application's roles, except on each other and on their own members",
			subtract(listRoleNames(filter(plan.sent.listRoles(), func(r role) bool {
				return !r.IsSuperuser && plan.sent.has(flagRight(r.Name, "CREATEROLE"))
			})), vendors))
	}
}

// announceDifferences names what will differ from the source, after the copy or after the next site.yml.
func (c *rightsComparison) announceDifferences(plan rightsPlan) {
	c.warnNamed("these rights are not copied, since they concern the new cluster's superuser or its database postgres",
		plan.leftOut)
	additions, conflicts, widened := c.compareInventory(plan)
	c.warnNamed("the source lacks these roles and rights, which the new cluster has from its inventory or for "+
		"pgrun's services; remove any that the source has dropped", additions)
	c.warnNamed("change postgres.roles, postgres.databases or postgres.tablespaces to match the source, or the next "+
		"`pgrun site.yml` will", conflicts)
	c.refuseWidening(widened)
	var strangers []string
	for _, change := range diffRights(plan.wanted, plan.present) {
		if owner := roleRight(change.Role); plan.wanted.has(owner) && !plan.sent.has(owner) {
			strangers = append(strangers, change.right.String())
		}
	}
	c.warnNamed("roles that neither the source nor postgres.roles has lose these rights in the new cluster", strangers)
}

func (c *rightsComparison) refuseWidening(widened facts) {
	c.requireAccepted("wider-right",
		"the inventory gives rights that the source does not, so `pgrun site.yml` would widen them", widened,
		advice.Say("change postgres.roles, postgres.databases or postgres.tablespaces to match the source"))
}

// checkSettings puts the rights that a handover copies into its plan. The first link does so for all databases, since
// they share the roles.
func (l *link) checkSettings(ctx context.Context) error {
	if l.database != l.links[0].database {
		return nil
	}
	return l.compareRights(ctx, l.links, func(x *rightsTransfer) error {
		if l.IsReverse {
			return x.checkReverseRights(ctx)
		}
		plan := x.planForward()
		x.announceDifferences(plan)
		x.announceChanges(plan)
		return nil
	})
}

func (x *rightsTransfer) announceChanges(plan rightsPlan) {
	x.warnNamed("roles were renamed on "+x.from.name+"; if the schemas differ in these names, run ALTER ROLE ... RENAME "+
		"on "+x.to.name+" first", plan.renames.describe())
	changes := describeRightChanges(diffRights(plan.wanted, plan.present))
	for _, rename := range plan.renames.describe() {
		changes = append(changes, "rename role "+rename)
	}
	if len(changes) > 0 {
		x.note("rights are copied to " + x.to.name + ": " + joinNames(changes))
	}
}

// checkReverseRights tries the changes on the source, in a transaction that ends with the session.
func (x *rightsTransfer) checkReverseRights(ctx context.Context) error {
	if x.history.Switched == nil {
		x.warnNamed("the switchover has not recorded the rights, so none are copied back; these differ",
			x.listUnrecorded())
		return nil
	}
	plan := x.planReverse()
	x.warnNamed("these have changed in the new cluster, and stay as they are on the source", plan.leftOut)
	x.announceChanges(plan)
	if err := x.to.exec(ctx, "BEGIN READ WRITE"); err != nil {
		return err
	}
	x.isDryRun = true
	_, err := x.applyPlan(ctx, plan, nil)
	return err
}
