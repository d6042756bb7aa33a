package patroni

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// hba returns the lines of pg_hba.conf, of which the first that matches counts.
// Nobody is trusted, and the superuser is let in through the socket only, unless a
// rule of the section says otherwise.
func hba(v *runner.View) []string {
	lines := append(append([]string{"local all " + postgres.Superuser + " peer"}, claimed(v)...), ours(v)...)
	reserved := []string{postgres.Superuser, postgres.Replicator, postgres.RewindUser, postgres.Probe}
	for _, r := range postgresSection(v).HBA {
		// A rule lets in a reserved role only if it names that role.
		if unnamed := r.Unnamed(slices.Clone(reserved)...); len(unnamed) > 0 {
			lines = append(lines, r.Refusing(unnamed...).Line())
		}
		lines = append(lines, r.Line())
	}
	for _, user := range reserved {
		lines = append(lines, "host all "+user+" all reject")
	}
	lines = append(lines, "local all all scram-sha-256")
	for _, address := range loopback() {
		lines = append(lines, scram("all", "all", address))
	}
	// Balancers and poolers connect from their own addresses.
	kind := runner.Section[*pki.Role](v).HostRule()
	for _, p := range postgres.Inside(v) {
		lines = append(lines, kind+" all all "+postgres.Single(p)+" scram-sha-256")
	}
	for _, network := range clusterSection(v).Networks {
		lines = append(lines, kind+" all all "+network.Masked().String()+" scram-sha-256")
	}
	return append(lines, "host replication all all reject", "host all all all reject")
}

func claimed(v *runner.View) []string {
	var lines []string
	for _, p := range v.Peers() {
		for _, c := range p.Claims {
			lines = append(lines, c.Rules...)
		}
	}
	// The first that matches counts: who is let in from somewhere comes before who is
	// refused everywhere.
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

// ours lets in the roles of Patroni and pgrun, each from where it is used.
func ours(v *runner.View) []string {
	lines := []string{"local replication " + postgres.Replicator + " scram-sha-256"}
	for _, address := range loopback() {
		lines = append(lines, scram("replication", postgres.Replicator, address))
	}
	for _, p := range v.Partner().Group("postgres") {
		lines = append(lines, "hostssl replication "+postgres.Replicator+" "+postgres.Single(p)+" scram-sha-256",
			"hostssl all "+postgres.RewindUser+" "+postgres.Single(p)+" scram-sha-256")
	}
	for _, p := range v.Group("postgres") {
		lines = append(lines, scram("replication", postgres.Replicator, postgres.Single(p)), scram("all", postgres.RewindUser, postgres.Single(p)))
	}
	for _, p := range postgres.Inside(v) {
		lines = append(lines, scram("postgres", postgres.Probe, postgres.Single(p)))
	}
	return lines
}

func scram(database, user, address string) string {
	return fmt.Sprintf("host %s %s %s scram-sha-256", database, user, address)
}

func loopback() []string { return []string{"127.0.0.1/32", "::1/128"} }

// commands returns the settings by which PostgreSQL runs a program or loads a
// library, with PostgreSQL's defaults. Each member has them in its own
// configuration, which Patroni prefers to etcd. So somebody who can write to etcd
// cannot choose them.
func commands(version int) map[string]string {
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
		set["extension_destdir"] = "" // of Debian's and PGDG's packages
	}
	return set
}

// archiveTimeout limits what is lost if all database hosts are lost. By default PostgreSQL archives
// a segment only when it is full, which can take days in a cluster that writes little.
const archiveTimeout = "5min"

// pin sets these in a member's own configuration: to the inventory's value, or
// else to PostgreSQL's default.
func pin(local map[string]string, pg *postgres.Role, version int, archive *runner.Archive) {
	set, removed := pg.Settings()
	for name, value := range commands(version) {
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

// allowlist returns the addresses from which the REST API takes calls that change
// something: those of the members, where Patroni and patronictl run. Patroni does
// not check where a call comes from that only reads, such as a balancer's.
func allowlist(v *runner.View) []string {
	var addresses []string
	for _, p := range v.Group("postgres") {
		addresses = append(addresses, postgres.Single(p))
	}
	return addresses
}
