// Package metrics holds the helper commands that write metrics which no exporter provides.
package metrics

import (
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/psql"
)

// Commands lists the helper commands of this package.
func Commands() []helper.Command { return []helper.Command{Kernel(), Databases()} }

// Kernel returns the command that writes a metric showing whether the host booted an outdated kernel although a newer
// one was installed. Its arguments are the output directory and the running kernel's release.
func Kernel() helper.Command {
	return helper.Command{Name: "kernel-metrics", Needs: 2, Run: olderKernel}
}

func olderKernel(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
	uptime, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return 1, err
	}
	whole, _, _ := strings.Cut(string(uptime), ".")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return 1, err
	}
	return 0, writeKernelMetric(ctx, args[0], args[1], kernelsAt("/boot", time.Unix(time.Now().Unix()-seconds, 0)))
}

// kernelsAt lists the kernel releases that were already installed when the host booted. A kernel installed later is
// ignored until the next boot.
func kernelsAt(dir string, boot time.Time) (releases []string) {
	files, _ := filepath.Glob(dir + "/vmlinuz-*") // the pattern is valid
	for _, file := range files {
		var stat unix.Stat_t
		if unix.Lstat(file, &stat) == nil && !time.Unix(stat.Ctim.Unix()).After(boot) {
			releases = append(releases, strings.TrimPrefix(filepath.Base(file), "vmlinuz-"))
		}
	}
	return releases
}

func writeKernelMetric(ctx context.Context, dir, running string, installed []string) error {
	sort := exec.CommandContext(ctx, "sort", "--version-sort", "--reverse")
	// The running kernel's file may have been replaced since the boot.
	sort.Stdin = strings.NewReader(strings.Join(append(installed, running), "\n"))
	sorted, err := sort.Output()
	if err != nil {
		return fmt.Errorf("cannot sort the kernel releases: %w", err)
	}
	newest, _, _ := strings.Cut(string(sorted), "\n")
	older := 0
	if newest != running {
		older = 1
	}
	return atomicfile.Publish(dir+"/pgrun_kernel.prom", fmt.Sprintf(
		`# HELP pgrun_kernel_older Whether the host booted an older kernel than it had.
# TYPE pgrun_kernel_older gauge
pgrun_kernel_older{running=%s,newest=%s} %d
`, escape.Label(running), escape.Label(newest), older))
}

// Databases returns the command that runs a query in each database of the leader and prints the sorted rows. Its
// arguments are the paths of psql and of the query file. It connects using libpq's environment variables. If the query
// fails in a database, the command prints the error and continues with the next database.
func Databases() helper.Command {
	return helper.Command{Name: "database-metrics", Needs: 2, Run: queryDatabases}
}

func queryDatabases(ctx context.Context, args []string, std helper.Stdio) (int, error) {
	// A database owner may be hostile, so the session uses none of the owner's settings or functions.
	server := psql.Server{Program: args[0], Socket: os.Getenv("PGHOST"), Port: os.Getenv("PGPORT")}
	settings := []string{"default_transaction_read_only=on", "statement_timeout=30s", "lock_timeout=2s"}
	query := func(database, what string) []string {
		c := server.Command(ctx, database, settings, "--quiet", what)
		c.Env, c.Stderr = append(c.Env, "PGAPPNAME=pgrun", "PGCONNECT_TIMEOUT=5", "PGCLIENTENCODING=UTF8"), std.Err
		rows, err := c.Output()
		if err != nil {
			fmt.Fprintf(std.Err, "psql in %q: %v\n", database, err)
		}
		return strings.FieldsFunc(string(rows), func(r rune) bool { return r == '\n' })
	}
	if !slices.Equal(query("postgres", "--command=SELECT pg_catalog.pg_is_in_recovery()"), []string{"f"}) {
		return 0, nil
	}
	var rows []string
	for _, database := range query("postgres", "--command=SELECT datname FROM pg_catalog.pg_database "+
		"WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2") {
		for _, row := range query(database, "--file="+args[1]) {
			rows = append(rows, formatMetric(database, row))
		}
	}
	for _, row := range slices.Sorted(slices.Values(rows)) {
		if _, err := fmt.Fprintln(std.Out, row); err != nil {
			return 1, err
		}
	}
	return 0, nil
}

// relationRow matches a row of the query: a metric, a schema and a relation in hexadecimal, and a value.
var relationRow = regexp.MustCompile(`^(\w+)\t((?:[0-9a-f]{2})+)\t((?:[0-9a-f]{2})+)\t(\S+)$`)

// formatMetric returns the line for a row. The query that pgrun 0.7 and earlier have installed returns whole lines.
func formatMetric(database, row string) string {
	fields := relationRow.FindStringSubmatch(row)
	if fields == nil {
		return row
	}
	schema, _ := hex.DecodeString(fields[2]) // the pattern admits only pairs of digits
	name, _ := hex.DecodeString(fields[3])
	relation := formatName(string(schema), ".") + "." + formatName(string(name), ".")
	return fmt.Sprintf("%s{datname=%s,relation=%s} %s", fields[1], escape.Label(formatName(database, "")),
		escape.Label(relation), fields[4])
}

// formatName quotes a name that has a separator, or is not printable UTF-8. The exporter would drop one of two series
// with the same labels.
func formatName(name, separators string) string {
	if quoted := strconv.Quote(name); quoted != `"`+name+`"` || strings.ContainsAny(name, separators) {
		return quoted
	}
	return name
}
