package cis

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// judge returns a result that shows the named settings. None may be able to hold a secret.
func (s server) judge(id string, hasPassed bool, names ...string) audit.Result {
	shown := lists.Map(names, func(name string) string { return name + " = " + cmp.Or(s.Settings[name], "''") })
	return audit.Judge(id, hasPassed, "%s", strings.Join(shown, ", "))
}

func (s server) auditSettings() []audit.Result {
	isWildcard := func(address string) bool {
		return slices.Contains([]string{"*", "0.0.0.0", "::"}, strings.TrimSpace(address))
	}
	results := []audit.Result{
		s.judge("1.4.3", s.Settings["data_checksums"] == "on", "data_checksums"),
		s.judge("2.6", strings.HasSuffix(s.Settings["unix_socket_permissions"], "0"), "unix_socket_permissions"),
		s.judge("3.1.24", isFullPrefix(s.Settings["log_line_prefix"]), "log_line_prefix"),
		s.judge("5.2", !slices.ContainsFunc(strings.Split(s.Settings["listen_addresses"], ","), isWildcard),
			"listen_addresses"),
	}
	for _, c := range audit.Checks() {
		if len(c.Settings) > 0 {
			results = append(results, s.compareSettings(c))
		}
	}
	return results
}

// isFullPrefix reports whether log_line_prefix has the time, process, database, role, application and client.
func isFullPrefix(prefix string) bool {
	for _, letters := range []string{"tmn", "pc", "d", "u", "a", "hr"} {
		if !strings.ContainsFunc(letters, func(c rune) bool { return strings.Contains(prefix, "%"+string(c)) }) {
			return false
		}
	}
	return true
}

func (s server) compareSettings(c audit.Check) audit.Result {
	names := slices.Sorted(maps.Keys(c.Settings))
	var wrong, wanted, overridden []string
	for _, name := range names {
		if !isAccepted(s.Settings[name], c.Settings[name]) {
			wrong, wanted = append(wrong, name), append(wanted, fmt.Sprintf("%s: %q", name, c.Settings[name][0]))
		}
		for _, o := range s.Overrides {
			if value, is := strings.CutPrefix(o.Setting, name+"="); is && !isAccepted(value, c.Settings[name]) {
				overridden = append(overridden, o.Setting+" for "+cmp.Or(o.Scope, "all roles"))
			}
		}
	}
	r := s.judge(c.ID, true, names...)
	if len(wrong) > 0 {
		r = s.judge(c.ID, false, wrong...)
		r.Fix.Inventory = "postgres: {parameters: {" + strings.Join(wanted, ", ") + "}}"
	} else if len(overridden) > 0 {
		r = audit.JudgeList(c.ID, "overridden", overridden)
		r.Fix.Advice = "remove it from the settings of that role or database"
	}
	return r
}

func isAccepted(value string, accepted []string) bool {
	return slices.ContainsFunc(accepted, func(want string) bool {
		if want == "*" {
			return value != "" && value != "none" && rest.Meaning(value) != "off"
		}
		return strings.EqualFold(value, want) || rest.Meaning(value) == want
	})
}

func (s server) auditLibraries(v *runner.View) []audit.Result {
	const preloaded = "shared_preload_libraries"
	loaded := audit.SplitLibraries(s.Settings[preloaded])
	pgaudit := s.judge("3.2", false, preloaded)
	if slices.Contains(loaded, "pgaudit") {
		pgaudit = s.compareSettings(audit.Check{ID: "3.2", Settings: map[string][]string{"pgaudit.log": {"ddl,role", "*"}}})
	}
	setUser := s.judge("4.8", slices.Contains(loaded, "set_user"), preloaded)
	setUser.Fix.Inventory = formatSetUser(v)
	timeout, _ := strconv.Atoi(s.Settings["authentication_timeout"])
	isDelayed := strings.Trim(s.Settings["auth_delay.milliseconds"]+s.Settings["credcheck.auth_delay_ms"], "0") != ""
	delay := s.judge("5.7", isDelayed && timeout <= 60, "auth_delay.milliseconds", "authentication_timeout")
	if slices.Contains(loaded, "auth_delay") {
		delay.Fix.Inventory = "postgres: {parameters: {auth_delay.milliseconds: 500, authentication_timeout: 60}}"
	}
	return []audit.Result{pgaudit, setUser, delay,
		s.judge("5.6", slices.Contains(loaded, "passwordcheck") || slices.Contains(loaded, "credcheck"), preloaded)}
}

// formatSetUser returns the inventory's lists with set_user. A list replaces the former one, so it must be complete.
func formatSetUser(v *runner.View) string {
	pg := runner.Section[*postgres.Role](v)
	own, _ := (&postgres.Role{Parameters: pg.Parameters}).Settings() // without the libraries of hardening
	with := func(list []string, name string) string {
		list = slices.DeleteFunc(slices.Clone(list), func(other string) bool { return other == name })
		return strings.Join(append(list, name), ", ")
	}
	return fmt.Sprintf("postgres:\n  packages: [%s]\n  parameters: {shared_preload_libraries: [%s]}",
		with(pg.Packages, fmt.Sprintf("postgresql-%d-set-user", member.Major(v))),
		with(audit.SplitLibraries(own["shared_preload_libraries"]), "set_user"))
}

func (s server) auditArchive(ctx context.Context, o *runner.Observer) []audit.Result {
	archiving := audit.Judge("7.4", true, "archiving is on, and neither fails nor hangs")
	switch command := s.Settings["archive_library"] + s.Settings["archive_command"]; {
	case s.Settings["archive_mode"] == "off":
		archiving = s.judge("7.4", false, "archive_mode")
	case slices.Contains([]string{"", "true", ":", "/usr/bin/true", tuning.NoArchive}, command):
		archiving = audit.Judge("7.4", false, "archive_command keeps nothing")
	case s.IsArchiverFailing && !s.IsReplica:
		archiving = audit.Judge("7.4", false, "the last attempt to archive failed, or has not finished in 20 s")
		archiving.Fix.Advice = "`pgrun status` says why"
	}
	tool := audit.Judge("8.2", false, "the cluster has no repository")
	if own := o.Host.Archive(); own != nil {
		version, _ := apt.InstalledVersion(ctx, o, "pgbackrest") // an unknown version leaves the finding open
		tool = audit.Judge("8.2", true, "archive_command runs pgBackRest %s", versions.Upstream(version))
		if version == "" || s.Settings["archive_command"] != own.Push {
			tool = audit.Judge("8.2", false, "archive_command does not run pgBackRest as the inventory says")
			tool.Fix.Advice = "run site.yml"
		}
	}
	return []audit.Result{archiving, tool}
}
