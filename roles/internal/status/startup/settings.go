package startup

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// checkConfig checks the configuration files, and the files that they name.
func (s server) checkConfig(ctx context.Context, p *startcheck.Probe, depth startcheck.Depth, isRunning bool) {
	c := &configuration{Probe: p, server: s}
	if !c.checkAccess(ctx) {
		return
	}
	c.readEntries(ctx, c.locate(mainFile))
	if c.WhyUnreadable(ctx, c.locate(autoFile)) == "" {
		c.readEntries(ctx, c.locate(autoFile))
	}
	// Patroni writes a missing postgresql.conf before it starts the server.
	if len(p.Obstacles) == 0 && (depth == startcheck.Thorough || !isRunning) && !p.IsMissing(ctx, c.locate(mainFile)) {
		c.validateSettings(ctx)
	}
	if depth == startcheck.Thorough && isRunning {
		for _, wrong := range s.readRuleErrors(ctx, p) {
			p.Add(fmt.Sprintf("line %d of pg_hba.conf is invalid (%s)", wrong.Line, journald.Clean(wrong.Error)), nil)
		}
	}
	c.checkLibraries(ctx)
	c.checkTLS(ctx)
	c.checkLog(ctx)
	c.checkHugePages(ctx)
}

func (c *configuration) checkLog(ctx context.Context) {
	if !c.isOn("logging_collector") {
		return
	}
	if c.findSetting("log_directory").value == storage.LogDirectory {
		if c.RequireWritable(ctx, storage.LogDirectory, nil); c.IsMissing(ctx, storage.LogDirectory) {
			c.Add(storage.LogDirectory+" is missing", nil)
		}
	}
	current, _ := c.ReadFile(ctx, c.locate("current_logfiles"), 0)
	for line := range strings.Lines(string(current)) {
		// The server writes this list, so it must not choose the target of root's command.
		_, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		if file = c.locate(file); path.Dir(file) == storage.LogDirectory {
			c.RequireWritable(ctx, file, c.AdviseCommand("sudo chown -h postgres:", file).Say("; then ").
				Add(c.AdviseCommand("sudo -u postgres chmod u+w", file)))
		}
	}
}

var noHugePages = regexp.MustCompile(`(?m)^Hugetlb: +0 kB`)

func (c *configuration) checkHugePages(ctx context.Context) {
	if !c.isOn("huge_pages") {
		return
	}
	memory, _ := c.ReadFile(ctx, "/proc/meminfo", 0)
	onDemand, _ := c.ReadFile(ctx, "/proc/sys/vm/nr_overcommit_hugepages", 0)
	if noHugePages.Match(memory) && strings.Trim(string(onDemand), "0\n") == "" {
		c.Add("huge_pages is on, but the kernel has no huge pages", c.adviseRemoval(ctx, c.findSetting("huge_pages")))
	}
}

// checkAccess reports whether Patroni can write its files, and the server read them.
func (c *configuration) checkAccess(ctx context.Context) bool {
	needed := []string{c.locate(mainFile), c.locate("pg_hba.conf"), c.locate("postmaster.opts")}
	for _, name := range []string{baseFile, "PG_VERSION"} {
		if c.WhyUnreadable(ctx, c.locate(name)) != "" {
			needed = append(needed, c.locate(name))
		}
	}
	return c.RequireOwner(ctx, c.server.Data, needed...)
}

func (c *configuration) isOn(name string) bool {
	return slices.Contains([]string{"on", "true", "yes", "1"}, strings.ToLower(c.findSetting(name).value))
}

// validateSettings has the server's program read the files as at a start. pg_file_settings cannot tell an invalid value
// from one that only needs a restart.
func (c *configuration) validateSettings(ctx context.Context) {
	output := c.RunValidator(ctx, modules.Command{User: pgusers.Superuser, Argv: []string{
		c.server.Bin + "/postgres", "-C", "port", "-D", c.server.Data, "-c", "log_line_prefix=", "-c", "lc_messages=C",
		"-c", "log_min_messages=warning", "-c", "log_error_verbosity=terse",
	}})
	for line := range strings.Lines(output) {
		severity, message, _ := strings.Cut(journald.Clean(line), ": ")
		message, _, _ = strings.Cut(message, ", near token") // which may be a part of a password
		if e := c.findBlamed(message); e.line > 0 {
			message, _, _ = strings.Cut(message, ` in file "`)
			c.Add(fmt.Sprintf("line %d of %s is invalid (%s)", e.line, journald.Clean(e.file), message), c.adviseRemoval(ctx, e))
		} else if severity == "FATAL" && len(c.Obstacles) == 0 {
			c.Add(message, advice.Say("correct the configuration"))
		}
	}
}

// findBlamed returns the line that a message is about, or the zero value.
func (c *configuration) findBlamed(message string) entry {
	for _, e := range slices.Backward(c.entries) {
		if strings.Contains(message+",", fmt.Sprintf(`"%s" line %d,`, e.file, e.line)) ||
			!strings.Contains(message, `" line `) && strings.Contains(strings.ToLower(message), `parameter "`+e.name+`"`) {
			return e
		}
	}
	return entry{}
}

// listItem keeps a quoted name whole: ALTER SYSTEM makes one name of 'a,b'.
var listItem = regexp.MustCompile(`"[^"]*"|[^,"\s][^,]*`)

func (c *configuration) checkLibraries(ctx context.Context) {
	e, libdir := c.findSetting("shared_preload_libraries"), path.Dir(c.server.Bin)+"/lib"
	for _, name := range listItem.FindAllString(e.value, -1) {
		name = strings.Trim(name, "\" \t")
		dirs := strings.Split(cmp.Or(c.findSetting("dynamic_library_path").value, "$libdir"), ":")
		if strings.Contains(name, "/") {
			dirs = []string{""}
		}
		if name == "" || slices.ContainsFunc(dirs, func(dir string) bool {
			file := c.locate(strings.Replace(path.Join(dir, name), "$libdir", libdir, 1))
			return c.WhyUnreadable(ctx, file+".so") == "" || c.WhyUnreadable(ctx, file) == ""
		}) {
			continue
		}
		cure := c.AdviseUnpack(ctx, path.Join(libdir, path.Base(name)+".so"), c.server.packageName())
		if cure == nil {
			cure = advice.Say("install the library's package; otherwise, ").Add(c.adviseRemoval(ctx, e))
		}
		c.Add(fmt.Sprintf("the library %q of shared_preload_libraries is missing", journald.Clean(name)), cure)
	}
}

func (c *configuration) checkTLS(ctx context.Context) {
	if !c.isOn("ssl") {
		return
	}
	isOurs := func(file string) bool { return path.Dir(file) == string(pki.FolderOf(c.View)) }
	for _, name := range []string{"ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file", "ssl_dh_params_file"} {
		e := c.findSetting(name)
		if e.value == "" {
			continue
		}
		file := c.locate(e.value)
		why := c.WhyUnreadable(ctx, file)
		if name == "ssl_key_file" {
			why = cmp.Or(why, c.whyKeyIsExposed(ctx, file))
		}
		switch {
		case isOurs(file) && !c.RequireParents(ctx, file), why == "":
		case isOurs(file):
			c.Add(why, nil)
		default:
			c.Add(why, advice.Say("repair that file; otherwise, ").Add(c.adviseRemoval(ctx, e)))
		}
	}
	// The operator's own key may have a passphrase.
	if crt, key := c.findSetting("ssl_cert_file").value, c.findSetting("ssl_key_file").value; isOurs(crt) && isOurs(key) {
		c.RequireKeyPair(ctx, crt, key)
	}
}

// whyKeyIsExposed applies PostgreSQL's rule for the owner and mode of a private key.
func (c *configuration) whyKeyIsExposed(ctx context.Context, file string) string {
	stat, _ := c.Lstat(ctx, file)
	if stat == nil || stat.Target != "" || stat.Owner == pgusers.Superuser && stat.Mode&0o077 == 0 ||
		stat.Owner == "root" && stat.Mode&0o037 == 0 {
		return ""
	}
	return fmt.Sprintf("other users have access to the private key %s (owner %s, mode %04o)", journald.Clean(file),
		stat.Owner, stat.Mode.Perm())
}

func (s server) readRuleErrors(ctx context.Context, r modules.Reader) (lines []pgserver.Wrong) {
	const read = `SELECT coalesce(pg_catalog.json_agg(h), '[]'::pg_catalog.json)
FROM (SELECT line_number, error FROM pg_catalog.pg_hba_file_rules WHERE error IS NOT NULL LIMIT 3) h;
`
	_ = s.Query(ctx, r, "postgres", read, nil, &lines) // the status reports a server that does not answer
	return lines
}

// SelectSuspicion is true if the server objects to a line of its present files, whether or not it has reloaded them.
const SelectSuspicion = `EXISTS (SELECT FROM pg_catalog.pg_show_all_file_settings() WHERE error IS NOT NULL)`

// Confirm checks a running server thoroughly if SelectSuspicion was true, or if pg_hba.conf has new errors.
func Confirm(ctx context.Context, o *runner.Observer, isSuspect bool) []runner.Finding {
	s := newServer(o.View)
	rules, _ := o.Lstat(ctx, s.Data+"/pg_hba.conf")
	start, _ := o.Lstat(ctx, s.Data+"/postmaster.opts")
	hasNewRules := rules != nil && start != nil && rules.Changed.After(start.ModTime)
	if isSuspect || hasNewRules && len(s.readRuleErrors(ctx, o)) > 0 {
		return s.Check(ctx, o, startcheck.Thorough).Findings(o.Host.Name)
	}
	return nil
}
