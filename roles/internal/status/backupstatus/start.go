package backupstatus

import (
	"context"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// StartableAction returns the action platform.ActionStartable for the TLS server.
func StartableAction(of service.Of, isWanted func(*runner.View) bool) runner.Action {
	const name = "pgbackrest"
	action := startcheck.Action(func(v *runner.View) []startcheck.Checker {
		client := repo.Of(v)
		return []startcheck.Checker{startcheck.Service{
			Title: "pgBackRest", Unit: of(v).Unit, User: client.User(), Program: "/usr/bin/" + name, Package: name,
			Config: client.Config(), TLS: pki.FolderOf(v).TLS(name),
			// pgBackRest would quote a malformed line, which may have a password.
			Parse: func(_ context.Context, _ modules.Reader, text string) error {
				_, err := startcheck.ParseINI(text, "global")
				return err
			},
			// The help of a command loads that command's options.
			Validator: modules.Command{Argv: []string{name, "help", "server"}, User: client.User(), Env: client.Env()},
		}}
	})
	action.Wanted = isWanted
	return action
}
