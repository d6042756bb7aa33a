package importer

import (
	"context"
	"errors"
	"os/exec"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/internal/quote"
)

// selectContent lists some of what users have put into a database. Extensions do not count.
const selectContent = `WITH objects AS (
  SELECT tableoid AS class, oid, relnamespace AS namespace FROM pg_catalog.pg_class
    WHERE relkind OPERATOR(pg_catalog.=) ANY ('{r,p,m,v,f}')
  UNION ALL SELECT tableoid, oid, pronamespace FROM pg_catalog.pg_proc WHERE oid OPERATOR(pg_catalog.>=) 16384)
SELECT pg_catalog.pg_describe_object(class, o.oid, 0) FROM objects o JOIN pg_catalog.pg_namespace n
    ON n.oid OPERATOR(pg_catalog.=) namespace
WHERE ` + isUserSchema + ` AND nspname OPERATOR(pg_catalog.<>) 'pgbouncer'
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid OPERATOR(pg_catalog.=) class
    AND objid OPERATOR(pg_catalog.=) o.oid AND deptype OPERATOR(pg_catalog.=) ANY ('{e,i}'))
UNION ALL SELECT pg_catalog.concat('large object ', oid) FROM pg_catalog.pg_largeobject_metadata
LIMIT 5`

// contents is the table of contents of an archive, by the pass that restores each entry.
type contents struct{ database, objects, privileges []string }

var (
	ownEntry       = regexp.MustCompile(`^PUBLICATION (-|TABLE .*?) pgrun_import(_back)? `)
	extensionEntry = regexp.MustCompile(`^(?:EXTENSION -|COMMENT - EXTENSION) "?([^"\s]+)`)
	databaseEntry  = regexp.MustCompile(`^((ACL|COMMENT) - )?DATABASE `)
)

// sortEntries reads the output of pg_restore --list, and leaves out what is pgrun's or a vendor's.
func sortEntries(list string) (c contents) {
	for line := range strings.Lines(list) {
		fields := strings.SplitN(line, " ", 4) // three numbers, and the entry
		if len(fields) < 4 || line[0] == ';' {
			continue
		}
		switch extension := extensionEntry.FindStringSubmatch(fields[3]); {
		case ownEntry.MatchString(fields[3]), extension != nil && IsVendorExtension(extension[1]):
		case databaseEntry.MatchString(fields[3]):
			c.database = append(c.database, line)
		case strings.HasPrefix(fields[3], "ACL "):
			c.privileges = append(c.privileges, line)
		default:
			c.objects = append(c.objects, line)
		}
	}
	return c
}

// isSchemaCopied reports whether this import has restored the schema.
func (l *link) isSchemaCopied(ctx context.Context) (bool, error) {
	if exists, err := l.isReachable(ctx, l.local); !exists {
		return false, err
	}
	known, err := l.local.readFacts(ctx, factSchema)
	return known["import"] == l.ID, err
}

// copySchema replaces the new cluster's database by a barred one with the source's schema, unless that is done.
func (l *link) copySchema(ctx context.Context) error {
	isCopied, err := l.isSchemaCopied(ctx)
	if err != nil {
		return err
	}
	if isCopied {
		return nil
	}
	l.progress.set(gauge.Reading{What: "schema of " + l.database})
	archive, err := l.dumpSchema(ctx, l.source, "custom")
	if err != nil {
		return err
	}
	list, err := l.runProgram(ctx, []string{archive}, "pg_restore", "--list", "--create", firstFile)
	if err != nil {
		return err
	}
	entries, admin := sortEntries(list), l.describeLocal("postgres")
	defer admin.close(ctx)
	if err := l.replaceDatabase(ctx, admin, archive, entries); err != nil {
		return err
	}
	if err := l.local.exec(ctx, createSchema, "SELECT pg_catalog.pg_import_system_collations('pg_catalog')"); err != nil {
		return err
	}
	if err := l.local.bar(ctx); err != nil {
		return err
	}
	if err := l.withStandIns(ctx, admin, func() error { return l.restoreObjects(ctx, archive, entries) }); err != nil {
		return err
	}
	return l.recordBaseline(ctx, archive)
}

// mayDelete reports whether a database of the new cluster can have nothing that a client has written.
func mayDelete(content []string, isBarred bool) bool { return len(content) == 0 || isBarred }

// selectClearing returns the statements that empty the database postgres, which cannot be dropped.
const selectClearing = `SELECT pg_catalog.format('DROP SCHEMA IF EXISTS %I CASCADE', nspname) AS statement
  FROM pg_catalog.pg_namespace WHERE ` + isUserSchema + ` AND nspname OPERATOR(pg_catalog.<>) ALL ('{pgbouncer,cron}')
UNION ALL SELECT pg_catalog.format('DROP PUBLICATION %I', pubname) FROM pg_catalog.pg_publication
UNION ALL VALUES ('CREATE SCHEMA public AUTHORIZATION pg_database_owner; GRANT USAGE ON SCHEMA public TO PUBLIC')`

func (l *link) replaceDatabase(ctx context.Context, admin *session, archive string, entries contents) error {
	exists, err := l.isReachable(ctx, l.local)
	if err != nil {
		return err
	}
	if exists {
		content, err := l.local.queryList(ctx, selectContent)
		if err != nil {
			return err
		}
		isBarred, err := l.local.isBarred(ctx)
		if err != nil {
			return err
		}
		if !mayDelete(content, isBarred) {
			return errors.New("it is no longer empty in the new cluster: " + joinNames(content))
		}
	}
	if l.database == "postgres" {
		statements, err := l.local.queryList(ctx, selectClearing)
		if err != nil {
			return err
		}
		return l.local.exec(ctx, statements...)
	}
	l.local.close(ctx)
	if err := admin.exec(ctx, "DROP DATABASE IF EXISTS "+quote.Identifier(l.database)+" WITH (FORCE)"); err != nil {
		return err
	}
	return l.withStandIns(ctx, admin, func() error {
		return l.restoreEntries(ctx, "postgres", archive, entries.database, "--create", "--exit-on-error")
	})
}

const selectExtensions = "SELECT extname FROM pg_catalog.pg_extension"

func (l *link) restoreObjects(ctx context.Context, archive string, entries contents) error {
	// A newer version of an extension may have moved to pg_catalog, as pg_cron has.
	extensions, err := l.source.queryList(ctx, selectExtensions)
	if err != nil {
		return err
	}
	moved, err := l.local.queryList(ctx, `SELECT pg_catalog.format('CREATE EXTENSION %I', e.name)
FROM pg_catalog.pg_available_extensions e JOIN pg_catalog.pg_available_extension_versions v
  ON v.name OPERATOR(pg_catalog.=) e.name AND version OPERATOR(pg_catalog.=) default_version
WHERE installed_version IS NULL AND requires IS NULL AND schema OPERATOR(pg_catalog.=) 'pg_catalog'
  AND e.name OPERATOR(pg_catalog.=) ANY (`+literals(extensions)+")")
	if err != nil {
		return err
	}
	if l.database == "postgres" && slices.Contains(extensions, "pg_stat_statements") {
		// pgrun's own is in another schema than the source's views expect. The archive creates it again.
		moved = append(moved, "DROP EXTENSION IF EXISTS pg_stat_statements")
	}
	if err := l.local.exec(ctx, moved...); err != nil {
		return err
	}
	if err := l.restoreEntries(ctx, l.database, archive, entries.objects, "--exit-on-error"); err != nil {
		return err
	}
	return l.restorePrivileges(ctx, archive, entries)
}

// restorePrivileges tolerates those on what the new version, or a vendor's extension, does not bring.
func (l *link) restorePrivileges(ctx context.Context, archive string, entries contents) error {
	err := l.restoreEntries(ctx, l.database, archive, entries.privileges)
	failed, is := errors.AsType[*programError](err)
	if !is {
		return err
	}
	var missing []string
	for _, line := range filter(failed.problems, func(line string) bool { return strings.Contains(line, ": error: ") }) {
		_, message, _ := strings.Cut(line, "ERROR:  ")
		object, isMissing := strings.CutSuffix(message, " does not exist")
		if !isMissing {
			return err
		}
		missing = append(missing, object)
	}
	if exit, has := errors.AsType[*exec.ExitError](failed.cause); !has || exit.ExitCode() != 1 || len(missing) == 0 {
		return err
	}
	l.warnNamed("privileges are left out in "+l.database+", since the new cluster lacks their objects", missing)
	return nil
}
