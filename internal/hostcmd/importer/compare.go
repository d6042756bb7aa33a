package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/internal/quote"
)

// definitions are the lines of a schema's dump, by object.
type definitions map[string][]string

var (
	entryHeader = regexp.MustCompile(`^-- Name: (.*); Type: (.*); Schema: (.*); Owner: `)
	// ignoredLine matches what depends on the neighbouring entries, and what pgrun changes.
	ignoredLine = regexp.MustCompile(`^(--|\\(un)?restrict |SET default_table|$)| REPLICA IDENTITY (FULL|NOTHING);$`)
	// From version 16 on, a view on one table does not qualify its columns.
	qualifier = regexp.MustCompile(`(\b[a-z_]\w*|"[^"]*")\.`)
)

// allBefore17 is how GRANT ALL on a table is dumped from a server that lacks MAINTAIN.
const allBefore17 = "SELECT,INSERT,REFERENCES,DELETE,TRIGGER,TRUNCATE,UPDATE"

func isGrantToVendor(line string) bool {
	_, grantee, _ := strings.Cut(line, " TO ")
	return strings.HasPrefix(line, "GRANT ") && IsVendorRole(strings.TrimSuffix(grantee, ";"))
}

// parseHeader returns the object whose entry begins with a line, or "" for one of pgrun's.
func parseHeader(line string) (object string, isHeader bool) {
	m := entryHeader.FindStringSubmatch(line)
	if m == nil || strings.HasPrefix(m[1], Forward) {
		return "", m != nil
	}
	return m[2] + " " + strings.TrimPrefix(m[3]+".", "-.") + m[1], true
}

func parseDefinitions(dump string) definitions {
	all, object := definitions{}, ""
	for line := range strings.SplitSeq(strings.ToValidUTF8(dump, "?"), "\n") {
		if next, isHeader := parseHeader(line); isHeader {
			object = next
		}
		if object != "" && !ignoredLine.MatchString(line) && !isGrantToVendor(line) {
			all[object] = append(all[object], strings.Replace(strings.TrimSpace(line), allBefore17, "ALL", 1))
		}
	}
	return all
}

// describeDifference says how the two sides define an object, or returns "" if they agree.
func describeDifference(object string, source, local []string) string {
	normalize := func(lines []string) (plain []string) {
		for _, line := range lines {
			if strings.Contains(object, "VIEW ") && !strings.Contains(line, "FROM ") && !strings.Contains(line, "JOIN ") {
				line = qualifier.ReplaceAllString(line, "")
			}
			plain = append(plain, strings.TrimSuffix(line, ","))
		}
		return plain
	}
	switch {
	case slices.Equal(source, local):
		return ""
	case len(local) == 0:
		return "only on the source: " + strings.Join(source, " ")
	case len(source) == 0:
		return "only in the new cluster: " + strings.Join(local, " ")
	}
	source, local = normalize(source), normalize(local)
	var parts []string
	if only := subtract(source, local); len(only) > 0 {
		parts = append(parts, "the source has: "+strings.Join(only, " "))
	}
	if only := subtract(local, source); len(only) > 0 {
		parts = append(parts, "the new cluster has: "+strings.Join(only, " "))
	}
	if len(parts) == 0 && !slices.Equal(source, local) && !strings.Contains(object, "ACL ") {
		return "its lines have another order"
	}
	return strings.Join(parts, "; ")
}

// compareDumps returns the differences by object.
func compareDumps(sourceDump, localDump string) facts {
	source, local, found := parseDefinitions(sourceDump), parseDefinitions(localDump), facts{}
	for _, side := range []definitions{source, local} {
		for object := range side {
			if text := describeDifference(object, source[object], local[object]); text != "" {
				found[object] = text
			}
		}
	}
	return found
}

// recordBaseline stores how a fresh copy differs from its dump. Those differences come from the versions and from what
// is left out, not from a change.
func (l *link) recordBaseline(ctx context.Context, archive string) error {
	source, err := l.runProgram(ctx, []string{archive}, "pg_restore", "--file=-", firstFile)
	if err != nil {
		return err
	}
	local, err := l.dumpSchema(ctx, l.local, "plain")
	if err != nil {
		return err
	}
	return l.local.exec(ctx, factBaseline.formatStore(compareDumps(source, local)),
		factSchema.formatStore(facts{"import": l.ID}))
}

// compareSchemas refuses each object that has changed on one side only.
func (l *link) compareSchemas(ctx context.Context) error {
	l.progress.set(gauge.Reading{What: "comparison of the schemas of " + l.database})
	sent, received, err := readBoth(ctx, l, func(s *session, ctx context.Context) (string, error) {
		return l.dumpSchema(ctx, s, "plain")
	})
	if err != nil {
		return err
	}
	source, local := sent, received
	if l.name == Backward {
		source, local = received, sent
	}
	baseline, err := l.local.readFacts(ctx, factBaseline)
	if err != nil {
		return err
	}
	var changes []string
	differences := compareDumps(source, local)
	for line := range strings.SplitSeq(strings.ToValidUTF8(sent+received, "?"), "\n") { // in an order that can be run
		object, _ := parseHeader(line)
		text := differences[object]
		if delete(differences, object); text == "" || baseline[object] == text {
			continue
		}
		if strings.HasPrefix(object, "USER MAPPING") {
			text = "it differs" // in a password, perhaps
		}
		changes = append(changes, fmt.Sprintf("\n  %s: %.400s", object, text))
	}
	if len(changes) > 0 && (l.isReadOnly || !l.IgnoresSchema) {
		l.refuseUnless("schema", fmt.Sprintf("the schema of %s has changed (objects: %d):%s", l.database, len(changes),
			strings.Join(changes[:min(len(changes), maxNames)], "")), l.adviseSchemaChange())
	}
	return nil
}

func (l *link) adviseSchemaChange() string {
	if l.name == Backward {
		return "make the same change on the source, as " + l.Source.User +
			" after SET default_transaction_read_only = off, and run this again"
	}
	return fmt.Sprintf("make the same change on the new leader, with the same owner: sudo -u postgres psql -p %s -d %s "+
		"-c 'SET default_transaction_read_only = off; SET client_encoding = UTF8' -c 'STATEMENT'; "+
		"then run `pgrun import.yml`", l.Local.Ports[0],
		quote.ShellIfNeeded(l.database))
}
