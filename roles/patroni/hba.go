package patroni

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/patroni/internal/hardening"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// hbaLines returns the lines of pg_hba.conf; the first match wins. No line uses the "trust" method. The superuser may
// connect only through the socket, unless a rule in the postgres section allows more.
func hbaLines(v *runner.View) []string {
	lines := append(append([]string{"local all " + pgusers.Superuser + " peer"}, claimedRules(v)...), internalRules(v)...)
	lines = hardening.RequireTLS(v, lines...)
	reserved := []string{pgusers.Superuser, pgusers.Replicator, pgusers.RewindUser, pgusers.Probe}
	poolers := logins.ServerOf(v)
	for i, r := range postgresSection(v).HBA {
		// A rule admits a reserved role only if it names that role.
		if unnamed := r.Unnamed(slices.Clone(reserved)...); len(unnamed) > 0 {
			lines = append(lines, r.Refusing(unnamed...).Line())
		}
		lines = append(append(lines, poolers.LinesBefore(i)...), r.Line())
	}
	if clusterSection(v).IsHardened() { // pgdsat mistakes a rule for postgres alone for a remote login, even with reject
		reserved = []string{strings.Join(reserved, ",")}
	}
	for _, user := range reserved {
		lines = append(lines, "host all "+user+" all reject")
	}
	lines = append(append(lines, poolers.SocketLines()...), "local all all scram-sha-256")
	for _, address := range loopbackNetworks() {
		lines = append(lines, hardening.RequireTLS(v, scramRule("all", "all", address))...)
	}
	// Balancers and poolers connect from their own addresses.
	kind := runner.Section[*pki.Role](v).HostRule()
	for _, p := range logins.InsideHosts(v) {
		lines = append(lines, kind+" all all "+logins.HostPrefix(p)+" scram-sha-256")
	}
	for _, network := range clusterSection(v).Networks {
		lines = append(lines, kind+" all all "+network.Masked().String()+" scram-sha-256")
	}
	return append(lines, "host replication all all reject", "host all all all reject")
}

func claimedRules(v *runner.View) []string {
	var lines []string
	for _, p := range v.Peers() {
		for _, c := range p.Claims {
			lines = append(lines, c.Rules...)
		}
	}
	// The first match wins, so rules that allow a user from some address must precede those that reject it everywhere.
	slices.SortFunc(lines, func(a, b string) int {
		if refused := strings.HasSuffix(a, " reject"); refused != strings.HasSuffix(b, " reject") {
			if refused {
				return 1
			}
			return -1
		}
		return strings.Compare(a, b)
	})
	return slices.Compact(lines)
}

// internalRules returns the rules for the database roles of Patroni and pgrun. Each role may connect only from the
// hosts that use it.
func internalRules(v *runner.View) []string {
	lines := []string{"local replication " + pgusers.Replicator + " scram-sha-256"}
	for _, address := range loopbackNetworks() {
		lines = append(lines, scramRule("replication", pgusers.Replicator, address))
	}
	for _, p := range v.Partner().Group("postgres") {
		lines = append(lines, "hostssl replication "+pgusers.Replicator+" "+logins.HostPrefix(p)+" scram-sha-256",
			"hostssl all "+pgusers.RewindUser+" "+logins.HostPrefix(p)+" scram-sha-256")
	}
	for _, p := range v.Group("postgres") {
		lines = append(lines, scramRule("replication", pgusers.Replicator, logins.HostPrefix(p)),
			scramRule("all", pgusers.RewindUser, logins.HostPrefix(p)))
	}
	for _, p := range logins.InsideHosts(v) {
		lines = append(lines, scramRule("postgres", pgusers.Probe, logins.HostPrefix(p)))
	}
	return lines
}

func scramRule(database, user, address string) string {
	return fmt.Sprintf("host %s %s %s scram-sha-256", database, user, address)
}

func loopbackNetworks() []string { return []string{"127.0.0.1/32", "::1/128"} }

// commandSettings returns the settings that make PostgreSQL run a program or load a library, with their defaults. Each
// member sets them in its local configuration, which overrides etcd. Write access to etcd is therefore not enough to
// change them.
func commandSettings(version int) map[string]string {
	set := map[string]string{
		"archive_command":           "",
		"archive_library":           "",
		"archive_cleanup_command":   "",
		"recovery_end_command":      "",
		"restore_command":           "",
		"ssl_passphrase_command":    "",
		"shared_preload_libraries":  "",
		"session_preload_libraries": "",
		"local_preload_libraries":   "",
		"dynamic_library_path":      "$libdir",
		"jit_provider":              "llvmjit",
	}
	if version >= 18 {
		set["extension_control_path"], set["oauth_validator_libraries"] = "$system", ""
	} else {
		set["extension_destdir"] = "" // exists in Debian's and PGDG's packages
	}
	return set
}

// archiveTimeout limits data loss if all database hosts are lost. By default PostgreSQL archives a segment only when it
// is full, which can take days in a quiet cluster.
const archiveTimeout = "5min"

// pinCommandSettings puts the commandSettings in a member's local configuration, with the inventory's value or else
// PostgreSQL's default.
func pinCommandSettings(local map[string]string, pg *postgres.Role, version int, archive *runner.Archive) {
	set, removed := pg.Settings()
	for name, value := range commandSettings(version) {
		if wanted, ok := set[name]; ok {
			value = wanted
		}
		local[name] = value
	}
	if archive == nil {
		return
	}
	local["archive_command"], local["restore_command"] = archive.Push, archive.Get
	if set["archive_timeout"] == "" && !slices.Contains(removed, "archive_timeout") {
		local["archive_timeout"] = archiveTimeout
	}
}

// restAllowlist returns the addresses from which the REST API accepts modifying requests: those of the members, where
// Patroni and patronictl run. Patroni does not check the source of read-only requests, such as a balancer's.
func restAllowlist(v *runner.View) []string {
	var addresses []string
	for _, p := range v.Group("postgres") {
		addresses = append(addresses, logins.HostPrefix(p))
	}
	return addresses
}
