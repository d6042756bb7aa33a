package memberlogin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/scram"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

type role struct {
	Login, Replication, IsExpired, MayRewind bool
	Verifier                                 string
	Limit                                    *int
}

const otherPassword = "does not have the password that is in Patroni's configuration"

// checkRoles leaves the attributes to the primary. A replica only compares its own copy of the replication password.
func (s state) checkRoles(ctx context.Context, o *runner.Observer, users ...string) (findings []runner.Finding) {
	if !s.IsPrimary && !s.IsCurrent {
		return nil
	}
	passwords, _ := conf.Passwords(ctx, o) // a file that cannot be read is another fault
	keys := map[string]string{pgusers.Replicator: "replication", pgusers.RewindUser: "rewind"}
	for _, user := range users {
		var why string
		switch password, live := passwords[keys[user]].Reveal(), s.Roles[user]; {
		case s.IsPrimary:
			why = s.explainDenial(user, password, o.Size("postgres"))
		// The foreign source of a standby cluster may store an MD5 hash.
		case user == pgusers.Replicator && strings.HasPrefix(live.Verifier, "SCRAM") && live.hasOtherPassword(password):
			why = otherPassword
		}
		if why != "" {
			findings = append(findings, s.describeDenial(o.View, user, why))
		}
	}
	return findings
}

func (s state) describeDenial(v *runner.View, user, why string) runner.Finding {
	f := newFault(user)
	if s.IsPrimary && user == pgusers.Replicator { // every member has the same role
		others := slices.DeleteFunc(runner.Names(v.Group("postgres")), func(name string) bool { return name == v.Host.Name })
		f.Hosts = append([]string{v.Host.Name}, others...)
		f.Stops, f.Harm = runner.Failover, "no replica could follow a new leader"
	}
	return f.Cure(fmt.Sprintf("role %q %s", user, why), advice.Say("to restore the role's login, ").Run("site.yml")).
		Explain("%s", describeEffect(user))
}

func (r role) hasOtherPassword(password string) bool {
	return password != "" && objects.Encodable(password) && !scram.Verifies(r.Verifier, password)
}

// explainDenial completes "the role", or returns "".
func (s state) explainDenial(user, password string, members int) string {
	live, exists := s.Roles[user]
	switch {
	case !exists:
		return "does not exist"
	case !live.Login:
		return "has NOLOGIN"
	case live.hasOtherPassword(password):
		return otherPassword
	case live.IsExpired:
		return "has an expired password"
	case user == pgusers.Replicator && !live.Replication:
		return "has NOREPLICATION"
	case user == pgusers.RewindUser && !live.MayRewind:
		return "lacks the privileges that pg_rewind needs"
	case live.Limit != nil && *live.Limit < s.countNeeded(user, members):
		return fmt.Sprintf("has a connection limit of %d", *live.Limit)
	}
	return ""
}

// countNeeded returns the connections that a role's limit must allow. Since 15.11, 16.7 and 17.3 it does not apply to
// WAL senders.
func (s state) countNeeded(user string, members int) int {
	if user == pgusers.RewindUser {
		return 1
	}
	if s.Version%10000 < map[int]int{15: 11, 16: 7, 17: 3}[s.Version/10000] {
		return members - 1
	}
	return 0
}

type sender struct{ Name, State string }

func (s state) checkSenders(v *runner.View) []runner.Finding {
	if s.MaxSenders == 0 || len(s.Senders) < s.MaxSenders {
		return nil
	}
	names := lists.Map(s.Senders, func(one sender) string { return fmt.Sprintf("%q", one.Name) })
	slices.Sort(names)
	cure := advice.Say("raise max_wal_senders in postgres.parameters, and ").Run("site.yml")
	if slices.ContainsFunc(s.Senders, func(one sender) bool { return one.State == "startup" }) {
		const end = "SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity WHERE "
		idle := "backend_type = 'walsender' AND state = 'idle'"
		cure = advice.Say("to end the idle ones, ").Add(psql.Run(v.Host, end+idle)).Say("; or ").Add(cure)
	}
	f := newFault(pgusers.Replicator + "/max_wal_senders")
	f.Stops, f.Harm = runner.Failover, "no replica could follow "+v.Host.Name
	return []runner.Finding{f.Cure(fmt.Sprintf("all %d WAL senders of %s are in use", s.MaxSenders, v.Host.Name), cure).
		Explain("No further replica can connect. Their applications are %s.",
			journald.Clean(strings.Join(slices.Compact(names), ", ")))}
}
