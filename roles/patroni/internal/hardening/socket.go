package hardening

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const socketDir = "/run/postgresql"

// socketSteps admit the host's pooler and exporter to the socket by an ACL. The group postgres would let them read
// Patroni's passwords, and any other group would take effect only once they have restarted.
func socketSteps(v *runner.View) (steps []modules.Module) {
	var lines strings.Builder
	for _, user := range listPeerUsers(v.Host) {
		steps = append(steps, modules.User{Name: user, System: true, Home: "/nonexistent", Shell: "/usr/sbin/nologin"})
		fmt.Fprintf(&lines, "a+ %[1]s - - - - default:user:%[2]s:rw-\na+ %[1]s/.s.PGSQL.%[3]d - - - - user:%[2]s:rw-\n",
			socketDir, user, runner.Section[*postgres.Role](v).Port)
	}
	set, _ := runner.Section[*postgres.Role](v).Settings()
	if mode := Settings(v)[socketMode] + set[socketMode]; len(steps) == 0 || mode == "" || mode == "0777" {
		return []modules.Module{modules.File{Path: ACLPath, Absent: true}}
	}
	file := modules.File{Path: ACLPath, Content: "# Written by pgrun.\n" + lines.String(), Attributes: modules.Root(0o644)}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if differs, err := file.Check(ctx, r); differs == nil {
			return nil, err
		}
		apply := func(ctx context.Context, h modules.Host) error { return applyACL(ctx, h, file.Content) }
		users := strings.Join(listPeerUsers(v.Host), ", ")
		return &modules.Change{Summary: "admits " + users, Apply: apply,
			Label: modules.Verb("grant").Of("access to PostgreSQL's socket to " + users)}, nil
	}
	// The file comes last, so that it proves that the ACL is set.
	return append(steps, modules.Func{Name: "ACL of PostgreSQL's socket", Find: find}, file)
}

// listPeerUsers returns the system users for which the host's roles claim a login over the socket.
func listPeerUsers(host runner.Peer) (users []string) {
	for _, c := range host.Claims {
		for _, role := range c.Roles {
			if slices.Contains(c.Rules, "local postgres "+role+" peer") {
				users = append(users, role)
			}
		}
	}
	return users
}

func applyACL(ctx context.Context, h modules.Host, lines string) error {
	create := modules.Command{Argv: []string{"systemd-tmpfiles", "--create", "-"}, Stdin: []byte(lines)}
	if _, err := h.Exec(ctx, create); err != nil {
		return err
	}
	// systemd-tmpfiles also succeeds where the file system has no ACLs.
	listed, err := h.Exec(ctx, modules.Command{Argv: []string{"ls", "-ld", socketDir}})
	if err != nil {
		return err
	}
	if mode, _, _ := strings.Cut(string(listed.Stdout), " "); !strings.HasSuffix(mode, "+") {
		return modules.Hint(errors.New(socketDir+" does not support ACLs, so the pooler or exporter would be locked out"),
			`set %s: "0777" in postgres.parameters`, socketMode)
	}
	return nil
}
