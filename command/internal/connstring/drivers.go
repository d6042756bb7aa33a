package connstring

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// Driver is a driver or a framework.
//
// Behind a pool in transaction mode, each gets its named prepared statements turned off. PgBouncer would keep their
// plans after a migration, and the driver's own recovery from "cached plan must not change result type" would fail.
type Driver struct {
	Name    string
	aliases string
	// Settings returns what to paste.
	Settings func(Target) string
	// Usage says where that goes, and how the client gets the password.
	Usage string
	// HasOneHost is set if the driver takes no list of hosts.
	HasOneHost bool
	// NeedsSession is set if no setting makes it safe in a pool in transaction mode.
	NeedsSession bool
}

func listDrivers() []Driver {
	const fromEnv = "The driver reads the password from PGPASSWORD."
	return []Driver{
		{Name: "asyncpg", Settings: formatAsyncpg, Usage: fromEnv},
		{Name: "django", Settings: formatDjango, Usage: "This goes into settings.py. " + fromEnv},
		{Name: "dotnet", aliases: ".net npgsql", Settings: Target.DotNet, Usage: "Add the password as Password=."},
		{Name: "jdbc", aliases: "java spring", Settings: Target.JDBC, Usage: `Pass the password as the property "password".`},
		{Name: "libpq", aliases: "psql pgx psycopg2", Settings: Target.URI, Usage: fromEnv},
		{Name: "miniflux", Settings: formatMiniflux, HasOneHost: true, NeedsSession: true,
			Usage: "This goes into miniflux.conf. " + fromEnv},
		{Name: "node", aliases: "node-pg node-postgres nodejs pg", Settings: formatNode, HasOneHost: true, Usage: fromEnv},
		{Name: "pdo", aliases: "php", Settings: formatPDO, Usage: fromEnv},
		{Name: "pq", aliases: "lib/pq", Settings: formatPq, HasOneHost: true,
			Usage: "With binary_parameters, pass JSON as a string and not as []byte. " + fromEnv},
		{Name: "psycopg", aliases: "psycopg3", Settings: formatPsycopg, Usage: fromEnv},
		{Name: "rails", aliases: "activerecord", Settings: formatRails, Usage: "This goes into database.yml. " + fromEnv},
		{Name: "sqlalchemy", Settings: formatSQLAlchemy, Usage: fromEnv},
	}
}

// DriverNames returns the names that --driver takes, without their aliases.
func DriverNames() []string {
	return lists.Map(listDrivers(), func(d Driver) string { return d.Name })
}

// LookupDriver ignores case.
func LookupDriver(name string) (Driver, bool) {
	return lists.Find(listDrivers(), func(d Driver) bool {
		return slices.Contains(strings.Fields(d.Name+" "+d.aliases), strings.ToLower(name))
	})
}

func formatPsycopg(t Target) string {
	return fmt.Sprintf("conn = psycopg.connect(%q%s)", t.URI(), t.ifPooled(", prepare_threshold=None"))
}

// formatSQLAlchemy puts the hosts into the query, where SQLAlchemy accepts several, and decodes a database's name.
func formatSQLAlchemy(t Target) string {
	host, port := t.splitHosts()
	options := append([]option{{"host", host}, {"port", port}, {"dbname", t.Database}}, t.libpqOptions()...)
	uri := "postgresql+psycopg://" + url.User(t.Role).String() + "@/?" + formatOptions(options, "%s=%s", "&", escapeQuery)
	return fmt.Sprintf("engine = sqlalchemy.create_engine(\n    %q,\n    pool_pre_ping=True%s)", uri,
		t.ifPooled(`, connect_args={"prepare_threshold": None}`))
}

// formatAsyncpg leaves out connect_timeout, which asyncpg would send to the server. Its own timeout is for all hosts
// together, so a short one would never reach the second.
func formatAsyncpg(t Target) string {
	uri := t.formatURI(append([]option{{"target_session_attrs", t.SessionAttrs}}, t.tlsOptions()...))
	return fmt.Sprintf("pool = await asyncpg.create_pool(%q%s)", uri, t.ifPooled(", statement_cache_size=0"))
}

func formatDjango(t Target) string {
	host, port := t.splitHosts()
	return fmt.Sprintf(`DATABASES = {"default": {
    "ENGINE": "django.db.backends.postgresql", "NAME": %q, "USER": %q, "HOST": %q, "PORT": %q,
    "OPTIONS": {%s},%s
}}`, t.Database, t.Role, host, port, formatOptions(t.libpqOptions(), "%q: %s", ", ", strconv.Quote),
		t.ifPooled("\n    \"DISABLE_SERVER_SIDE_CURSORS\": True,"))
}

// formatRails uses no URL, since Ruby's parser takes only one host.
func formatRails(t Target) string {
	host, port := t.splitHosts()
	settings := fmt.Sprintf("adapter: postgresql, database: %q, username: %q, host: %q, port: %q,\n  %s%s",
		t.Database, t.Role, host, port, formatOptions(t.libpqOptions(), "%s: %s", ", ", strconv.Quote),
		t.ifPooled(", prepared_statements: false"))
	// Rails evaluates the file as an ERB template first.
	return "production: {\n  " + strings.ReplaceAll(settings, "<%", `\x3c%`) + "}"
}

// formatNode repeats the host for TLS: given an IP address, node-postgres would verify the name localhost.
func formatNode(t Target) string {
	h := t.Hosts[0]
	return fmt.Sprintf(`const pool = new pg.Pool({
  host: %q, port: %d, database: %s, user: %s, connectionTimeoutMillis: 60000,%s
}).on("error", console.error);`, h.Name, h.Port, quoteJavaScript(t.Database), quoteJavaScript(t.Role),
		t.ifTLS(fmt.Sprintf("\n  ssl: {host: %q, ca: fs.readFileSync(%s)},", h.Name, quoteJavaScript(t.CAFile))))
}

// quoteJavaScript uses none of Go's escapes \a and \U, which JavaScript reads as letters.
func quoteJavaScript(value string) string {
	var quoted strings.Builder
	for _, c := range value {
		if c != '"' && c != '\\' && unicode.IsPrint(c) {
			quoted.WriteRune(c)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, c) {
			fmt.Fprintf(&quoted, `\u%04x`, unit)
		}
	}
	return `"` + quoted.String() + `"`
}

// formatPDO passes the timeout as an attribute, with which PDO overrides connect_timeout.
func formatPDO(t Target) string {
	var variables string
	// PDO replaces each semicolon by a space, even in quotes, and takes these two words for a login wherever they are.
	// libpq reads such a value from the environment instead.
	divert := func(variable, value string) string {
		if !strings.Contains(value, ";") && !strings.Contains(value, "user=") && !strings.Contains(value, "password=") {
			return value
		}
		variables += "putenv(" + quotePHP(variable+"="+value) + ");\n"
		return ""
	}
	host, port := t.splitHosts()
	options := []option{
		{"host", host}, {"port", port}, {"dbname", divert("PGDATABASE", t.Database)},
		{"target_session_attrs", t.SessionAttrs}, {"sslmode", t.ifTLS("verify-full")},
		{"sslrootcert", divert("PGSSLROOTCERT", t.CAFile)},
	}
	dsn := "pgsql:" + formatOptions(options, "%s=%s", ";", func(value string) string {
		if strings.ContainsAny(value, `'\`) || strings.ContainsFunc(value, unicode.IsSpace) {
			return quote.Conninfo(value)
		}
		return value
	})
	return fmt.Sprintf("%s$pdo = new PDO(%s,\n    %s, null, [PDO::ATTR_TIMEOUT => %d%s]);", variables, quotePHP(dsn),
		quotePHP(t.Role), t.Timeout, t.ifPooled(", PDO::PGSQL_ATTR_DISABLE_PREPARES => true"))
}

// quotePHP escapes bytes, in double quotes, if a screen could not show the value.
func quotePHP(value string) string {
	if !strings.ContainsFunc(value, func(c rune) bool { return !unicode.IsPrint(c) }) {
		return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
	}
	var quoted []byte
	for _, c := range []byte(value) {
		if c < ' ' || c > '~' || strings.IndexByte(`"\$`, c) >= 0 {
			quoted = fmt.Appendf(quoted, `\x%02x`, c)
		} else {
			quoted = append(quoted, c)
		}
	}
	return `"` + string(quoted) + `"`
}

// formatPq makes lib/pq send a statement and its parameters together. Otherwise they may reach two server connections.
func formatPq(t Target) string {
	t.Hosts, t.SessionAttrs = t.Hosts[:1], ""
	return t.formatURI(append(t.libpqOptions(), option{"binary_parameters", t.ifPooled("yes")}))
}

// formatMiniflux keeps no idle connection to a pool in session mode, which a switchover would end.
func formatMiniflux(t Target) string {
	if t.PoolMode == NoPool {
		return "DATABASE_URL=" + formatPq(t)
	}
	return "DATABASE_URL=" + formatPq(t) + "\nDATABASE_MIN_CONNS=0"
}
