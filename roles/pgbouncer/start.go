package pgbouncer

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/roles/pgbouncer/internal/ini"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const programPath = "/usr/sbin/pgbouncer"

func (r *Role) startableAction() runner.Action {
	return startcheck.Action(func(v *runner.View) []startcheck.Checker {
		s := r.serviceSpec(v)
		return []startcheck.Checker{startcheck.Service{
			Title: s.Title, Unit: s.Unit, User: Name, Program: programPath, Package: "pgbouncer",
			Config: configPath, Files: []string{hbaPath, usersPath}, TLS: pki.FolderOf(v).TLS(Name), Parse: checkConfigText,
		}}
	})
}

// checkConfigText stands in for the validator that PgBouncer lacks. The installed program has the name of each setting
// that it knows, whatever its version.
func checkConfigText(ctx context.Context, r modules.Reader, text string) error {
	settings, err := startcheck.ParseINI(text, "pgbouncer")
	if err != nil {
		return err
	}
	program, _ := r.ReadFile(ctx, programPath, 32<<20)
	hasName := func(name string) bool { return bytes.Contains(program, []byte(name+"\x00")) }
	for _, s := range settings {
		if hasName("listen_port") && !hasName(s.Name) {
			return fmt.Errorf("line %d has the unknown setting %.40q", s.Line, s.Name)
		}
		if !isPossibleValue(s.Name, s.Value) {
			return fmt.Errorf("line %d has an invalid value for %s", s.Line, s.Name)
		}
	}
	return nil
}

func isPossibleValue(name, value string) bool {
	if name == "pool_mode" {
		return slices.Contains([]string{"session", "transaction", "statement"}, strings.ToLower(value))
	}
	accepts := func(value string) bool {
		_, err := ini.Parse(name, value)
		return err == nil
	}
	isNumeric := accepts("1") && !accepts("word") || strings.HasSuffix(name, "pool_size") ||
		strings.HasPrefix(name, "max_") || name == "listen_port"
	_, err := strconv.ParseFloat(value, 64)
	return !isNumeric || err == nil
}
