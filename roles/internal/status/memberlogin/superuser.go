package memberlogin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// ExplainRefusal returns a fault if a query has failed because the superuser is locked out. Patroni logs in as pgrun
// does, on the socket and without a password. site.yml cannot repair this, since it needs that login too.
func ExplainRefusal(ctx context.Context, o *runner.Observer, err error) []runner.Finding {
	const noConnection = 2
	exit, ran := errors.AsType[*modules.ExitError](err)
	if !ran || exit.Code != noConnection {
		return nil
	}
	isMentioned := func(part string) bool { return strings.Contains(exit.Stderr, part) }
	server, f := postgres.Wanted(o.View).Server(), newFault(pgusers.Superuser)
	f.Stops, f.Harm = runner.Failover, "Patroni could not log in to a new leader"
	switch {
	case isMentioned("is not permitted to log in"):
		cluster, _ := rest.Of(o.Host).Cluster(ctx, o) // without a leader, any member will do
		f = f.Cure(`role "postgres" has NOLOGIN`, adviseSingleUser(o.Cluster, cmp.Or(cluster.Leader(), o.Host.Name), server))
	case slices.ContainsFunc([]string{"pg_hba.conf", "fe_sendauth", "authentication failed"}, isMentioned):
		admit := "sudo -u postgres sed -i '1i local all postgres peer' " + quote.ShellIfNeeded(server.Data+"/pg_hba.conf") +
			" && " + formatProgram(server, "pg_ctl reload")
		f = f.Cure("pg_hba.conf of "+o.Host.Name+` rejects role "postgres" on the Unix socket`,
			advice.RunOn(o.Host.Name, admit).Say("; then ").Run("site.yml"))
	default:
		return nil
	}
	return []runner.Finding{f.Explain("Patroni, pgBackRest and pgrun cannot log in again (%s).",
		journald.Clean(exit.Stderr))}
}

// RefuseLockout returns the fault of ExplainRefusal as a refusal, or nil.
func RefuseLockout(ctx context.Context, o *runner.Observer, err error) error {
	if faults := ExplainRefusal(ctx, o, err); len(faults) > 0 {
		return faults[0].Refuse()
	}
	return nil
}

func formatProgram(server postgres.Server, name string) string {
	return "sudo -u postgres " + server.Bin + "/" + name + " -D " + quote.ShellIfNeeded(server.Data)
}

// adviseSingleUser has the paused Patroni start the server again, whether or not the statement has worked.
func adviseSingleUser(cluster, leader string, server postgres.Server) advice.Text {
	alter := formatProgram(server, "pg_ctl stop") + " -t 3600 && echo 'ALTER ROLE postgres LOGIN' | " +
		formatProgram(server, "postgres --single") + " -c synchronous_commit=local postgres"
	return advice.Say("let another superuser give it LOGIN; otherwise, to do that in single-user mode, which "+
		"disconnects the leader's clients, ").RunOn(leader, health.Patronictl+" pause --wait "+cluster).
		Say("; then ").RunOn(leader, alter).
		Say("; then ").RunOn(leader, health.Patronictl+" restart --force "+cluster+" "+leader).
		Say("; once " + leader + " is the leader again, ").Run("resume.yml")
}
