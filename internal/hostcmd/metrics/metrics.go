// Package metrics holds the verbs that write metrics which no exporter has.
package metrics

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/modules"
)

// Verbs lists the verbs of this package.
func Verbs() []helper.Command { return []helper.Command{Kernel(), Databases()} }

// Kernel takes FOLDER RELEASE, that of the running kernel. It writes into the folder
// whether the host booted an older kernel than it had.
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
	return 0, kernel(ctx, args[0], args[1], kernelsAt("/boot", time.Unix(time.Now().Unix()-seconds, 0)))
}

// kernelsAt lists the releases that were there at the boot. One that came later waits for the next.
func kernelsAt(folder string, boot time.Time) (releases []string) {
	files, _ := filepath.Glob(folder + "/vmlinuz-*") // the pattern is valid
	for _, file := range files {
		var stat unix.Stat_t
		if unix.Lstat(file, &stat) == nil && !time.Unix(stat.Ctim.Unix()).After(boot) {
			releases = append(releases, strings.TrimPrefix(filepath.Base(file), "vmlinuz-"))
		}
	}
	return releases
}

func kernel(ctx context.Context, folder, running string, had []string) error {
	sort := exec.CommandContext(ctx, "sort", "--version-sort", "--reverse")
	// The file of the kernel that runs may have been replaced since.
	sort.Stdin = strings.NewReader(strings.Join(append(had, running), "\n"))
	sorted, err := sort.Output()
	if err != nil {
		return fmt.Errorf("sort the kernels: %w", err)
	}
	newest, _, _ := strings.Cut(string(sorted), "\n")
	older := 0
	if newest != running {
		older = 1
	}
	return helper.Replace(folder+"/pgrun_kernel.prom", folder+"/pgrun_kernel.tmp", fmt.Sprintf(
		`# HELP pgrun_kernel_older Whether the host booted an older kernel than it had.
# TYPE pgrun_kernel_older gauge
pgrun_kernel_older{running=%q,newest=%q} %d
`, running, newest, older))
}

// Databases takes PSQL FILE, and the server from libpq's variables. On the leader it prints,
// sorted, the rows that the file's query gives in each database. What fails is
// told on standard error and left out: the metrics of the rest still count.
func Databases() helper.Command {
	return helper.Command{Name: "database-metrics", Needs: 2, Run: databases}
}

func databases(ctx context.Context, args []string, std helper.Stdio) (int, error) {
	// A database belongs to its owner, who may be hostile: the session takes none of his settings and functions.
	options := modules.SessionOptions(0, "default_transaction_read_only=on", "statement_timeout=30s", "lock_timeout=2s")
	ask := func(database, what string) []string {
		psql := exec.CommandContext(ctx, args[0],
			"--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--no-password", what)
		// As an argument, a name could be taken for a connection string.
		psql.Env = append(os.Environ(), "PGDATABASE="+database, "PGOPTIONS="+options,
			"PGAPPNAME=pgrun", "PGCONNECT_TIMEOUT=5", "PGCLIENTENCODING=UTF8")
		psql.Stderr = std.Err
		rows, err := psql.Output()
		if err != nil {
			fmt.Fprintf(std.Err, "psql in %q: %v\n", database, err)
		}
		return strings.FieldsFunc(string(rows), func(r rune) bool { return r == '\n' })
	}
	if !slices.Equal(ask("postgres", "--command=SELECT pg_catalog.pg_is_in_recovery()"), []string{"f"}) {
		return 0, nil
	}
	var rows []string
	for _, database := range ask("postgres", "--command=SELECT datname FROM pg_catalog.pg_database "+
		"WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2") {
		rows = append(rows, ask(database, "--file="+args[1])...)
	}
	for _, row := range slices.Sorted(slices.Values(rows)) {
		if _, err := fmt.Fprintln(std.Out, row); err != nil {
			return 1, err
		}
	}
	return 0, nil
}
